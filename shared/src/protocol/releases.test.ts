import { expect, it } from 'vitest';
import { RELEASES } from '../../testing/releases.ts';
import { toHex } from '../codec/bytes.ts';
import { decodeFrame, FrameBuilder } from './frame.ts';
import { wireLayout } from './message.ts';

// Two releases share a cluster during an upgrade. tools/scripts/record-release.ts records the frames
// that each release has added.

it.each(RELEASES)('every message of release $commit keeps its tag and layout', (previous) => {
  expect(wireLayout().split('\n')).toEqual(expect.arrayContaining([...previous.layouts]));
});

it.each(RELEASES)(
  'frames of release $commit decode to the same content and re-encode to the same bytes',
  (previous) => {
    expect(new Set(previous.frames.map(({ kind }) => kind)).size).toBe(previous.layouts.length);
    for (const { kind, hex, says } of previous.frames) {
      const frame = decodeFrame(new Uint8Array(Buffer.from(hex, 'hex')));
      const decoded = JSON.stringify(frame, (_, value: unknown) =>
        value instanceof Uint8Array ? toHex(value) : value,
      );
      expect(JSON.parse(decoded), kind).toEqual(JSON.parse(says));
      const builder = new FrameBuilder();
      builder.begin(frame.header);
      for (const message of frame.messages) builder.add(message);
      expect(toHex(builder.finish()), kind).toBe(hex);
    }
  },
);

import { expect, it } from 'vitest';
import { toHex } from '../codec/bytes.ts';
import { decodeFrame, FrameBuilder } from './frame.ts';
import { wireLayout } from './message.ts';
import previous from './previous-release.json' with { type: 'json' };

// Pods of two releases meet while a cluster is upgraded. The file was made by the code of the older one: tools/scripts/record-release.ts.

it('every message of the previous release has the tag and the layout that it had', () => {
  expect(wireLayout().split('\n')).toEqual(expect.arrayContaining(previous.layouts));
});

it('frames that the previous one made say what they said, and are made again to the byte', () => {
  expect(new Set(previous.frames.map(({ kind }) => kind)).size).toBe(previous.layouts.length);
  for (const { kind, hex, says } of previous.frames) {
    const frame = decodeFrame(new Uint8Array(Buffer.from(hex, 'hex')));
    const said = JSON.stringify(frame, (_, value: unknown) =>
      value instanceof Uint8Array ? toHex(value) : value,
    );
    expect(JSON.parse(said), kind).toEqual(JSON.parse(says));
    const builder = new FrameBuilder();
    builder.begin(frame.header);
    for (const message of frame.messages) builder.add(message);
    expect(toHex(builder.finish()), kind).toBe(hex);
  }
});

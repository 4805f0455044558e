// @rule 65

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { bitFlips, flipped, readOrRefusal } from '../../testing/corruption.ts';
import { contentOf } from '../../testing/frames.ts';
import { anyHeader, anyKinds, anyMessage } from '../../testing/messages.ts';
import { sampleOf } from '../../testing/sample.ts';
import { DecodeError } from '../codec/bytes.ts';
import { decodeFrame, FrameBuilder, type FrameHeader } from './frame.ts';
import { FRAME_BYTES_MAX } from './limits.ts';
import type { Message } from './message.ts';

const HEADER = await sampleOf(anyHeader, 1);
const MERGE = await sampleOf(anyKinds.merge, 1);

/** Has as many of the messages as fit. */
function frameOf(header: FrameHeader, messages: readonly Message[]) {
  const builder = new FrameBuilder();
  builder.begin(header);
  for (const message of messages) builder.add(message);
  return builder.finish();
}

const isRefused = (frame: Uint8Array) => readOrRefusal(() => decodeFrame(frame)) instanceof DecodeError;

it('a frame is refused whichever of its bits has flipped', async () => {
  const frames = fc
    .tuple(anyHeader, fc.array(anyMessage, { maxLength: 2 }))
    .map(([header, messages]) => frameOf(header, messages))
    .filter(({ length }) => length < 400);
  await fc.assert(
    fc.property(frames, (frame) => {
      expect(isRefused(frame)).toBe(false);
      expect(bitFlips(frame).findIndex((each) => !isRefused(each))).toBe(-1);
    }),
    { numRuns: 30 },
  );
});

it('a field whose damaged length covers the rest of its frame does not hide the checksum', () => {
  const reply = { kind: 'mergeReply', id: 1, siblingLeft: { id: 1 } } as const;
  // The message and the checksum after the field take 6 + 9 bytes, so a second byte of the id makes that a power of two.
  const frame = frameOf(HEADER, [{ ...reply, id: 200 }]);
  expect(bitFlips(frame).findIndex((each) => !isRefused(each))).toBe(-1);
});

const empty = { ...MERGE, state: new Uint8Array(100_000) };
const largest = {
  ...MERGE,
  state: new Uint8Array(100_000 + FRAME_BYTES_MAX - frameOf(HEADER, [empty]).length),
};

it.each([
  ['bytes', [largest]],
  ['messages', Array.from({ length: 5_000 }, (_, id): Message => ({ kind: 'heartbeat', id, sentMs: 0 }))],
])('a frame with no room for more %s has a checksum too', (_, messages) => {
  const frame = frameOf(HEADER, messages);
  expect(decodeFrame(frame).messages[0]).toEqual(messages[0]);
  expect(() => decodeFrame(flipped(frame, -10))).toThrow('checksum mismatch');
});

it('a frame of the last release is read, even if it ends in a value that looks like a checksum', () => {
  const message = { ...MERGE, state: Uint8Array.of(1, 255, 4, 0, 0, 0, 1, 2, 3, 4) };
  const frame = contentOf(frameOf(HEADER, [message]));
  expect(frame.subarray(-10)).toEqual(message.state);
  expect(decodeFrame(frame)).toEqual({ header: HEADER, messages: [message] });
});

import { Writer } from '../src/codec/bytes.ts';
import { CHECKSUM_BYTES, writeChecksum } from '../src/protocol/frame-checksum.ts';

/** Returns a frame's header and messages, which is all that the last release sends. */
export function contentOf(frame: Uint8Array): Uint8Array {
  return frame.subarray(0, -CHECKSUM_BYTES);
}

/** Makes a frame of any bytes, as a sender with a bug would. */
export function withChecksum(...parts: readonly Uint8Array[]): Uint8Array {
  const writer = new Writer();
  for (const part of parts) writer.bytes(part);
  writeChecksum(writer);
  return writer.finish();
}

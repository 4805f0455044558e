import { DecodeError, Reader, type Writer } from '../codec/bytes.ts';
import { crc32 } from '../hash/crc32.ts';

/**
 * A frame passes through the memory of a NATS server, which neither TCP nor TLS protects. One bit that flips there
 * could turn the key `account-of-ada` into `account-of-aea`, and the receiver would store that for good. So each frame
 * ends with a CRC-32 of all that precedes it:
 *
 *     header  messages  |  255  4  CRC-32
 *
 * That is the form of a field (`tail.ts`), which the last release skips.
 */
export const CHECKSUM_TAG = 255;
export const CHECKSUM_BYTES = 9;

export function writeChecksum(writer: Writer): void {
  const checksum = crc32(writer.view());
  writer.u8(CHECKSUM_TAG);
  writer.u32(4);
  writer.u32(checksum);
}

/**
 * Returns a reader of the frame without its checksum, if that matches.
 *
 * Otherwise the frame is damaged, or comes from the last release, which sends no checksum. Its last bytes cannot tell which,
 * because they may be a user's value. The reader then covers the whole frame, and a caller that comes to
 * {@link CHECKSUM_TAG} must throw {@link checksumMismatch}.
 */
export function withoutChecksum(frame: Uint8Array): Reader {
  const end = frame.length - CHECKSUM_BYTES;
  if (end < 0) return new Reader(frame);
  const field = new Reader(frame, end);
  const [tag, length, checksum] = [field.u8(), field.u32(), field.u32()];
  if (crc32(new Reader(frame).bytes(end)) !== checksum) return new Reader(frame);
  if (tag !== CHECKSUM_TAG || length !== 4) throw checksumMismatch();
  return new Reader(frame, 0, end);
}

export function checksumMismatch(): DecodeError {
  return new DecodeError('checksum mismatch');
}

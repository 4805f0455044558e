// oxlint-disable-next-line no-restricted-imports -- it is a pure function
import { crc32 as zlibCrc32 } from 'node:zlib';

/** V8 keeps a typed array of up to this size on its heap, until something asks for the array's buffer. */
const ON_HEAP_BYTES_MAX = 64;

/**
 * Returns the CRC-32 of the bytes, continuing from `previous`.
 *
 * Optimised code calls Node's function through V8's fast API, during which no garbage may be collected. Node 26 asks for the
 * array's buffer there, which can start a collection and abort the process. So this function asks first.
 * `Buffer.compare` and `equals` have the same fault: use `compareBytes` and `equalBytes`.
 */
export function crc32(bytes: Uint8Array, previous = 0): number {
  if (bytes.length <= ON_HEAP_BYTES_MAX) void bytes.buffer;
  return zlibCrc32(bytes, previous);
}

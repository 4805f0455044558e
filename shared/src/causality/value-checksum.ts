import { crc32 } from '../hash/crc32.ts';

/**
 * Returns whether a body is the one for which its coordinator computed `check`.
 *
 * If the two checksums differ in a single bit, then that bit of `check` has flipped, and the body is intact: one flipped bit in
 * a body changes at least two bits of its CRC-32. Such a `check` can be on all replicas, because a merge prefers the smaller.
 */
export function matchesChecksum(body: Uint8Array, check: number): boolean {
  const difference = crc32(body) ^ check;
  return (difference & (difference - 1)) === 0;
}

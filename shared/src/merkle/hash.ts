import type { Words128 } from '../hash/md5.ts';

/**
 * The hash of an empty range. A range's hash is the XOR of its rows' hashes, so updating a row takes two XORs
 * in any order, and a parent is the XOR of its children. (Invertible Bloom filters and Cassandra's trees need
 * a rebuild instead.)
 *
 * XOR is linear, so its inputs must not be under a client's control (rule 25). A row's hash is its ring
 * position XOR the digest of its state, which is keyed with the cluster secret and never shown to clients.
 * Two rows never share a hash: every state holds write ids, and a write id belongs to one key.
 */
export const EMPTY_HASH: Words128 = [0, 0, 0, 0];

/** `digest` is the 16-byte binary string that replicas compare states by. */
export function rowHash(prefix: number, digest: string): Words128 {
  const high = Math.floor(prefix / 2 ** 32);
  return [
    word(digest, 0) ^ high,
    word(digest, 4) ^ (prefix - high * 2 ** 32),
    word(digest, 8),
    word(digest, 12),
  ];
}

export function xor(a: Words128, b: Words128): Words128 {
  return [a[0] ^ b[0], a[1] ^ b[1], a[2] ^ b[2], a[3] ^ b[3]];
}

export function isEmptyHash([a, b, c, d]: Words128): boolean {
  return (a | b | c | d) === 0;
}

/** Returns the full hash as a 16-byte binary string. Two owners compare these first. */
export function fullHash(hash: Words128): string {
  return shortHash(hash) + text(hash[2]) + text(hash[3]);
}

/** Returns half of the hash, which is enough to locate a difference between trees already known to differ. */
export function shortHash(hash: Words128): string {
  return text(hash[0]) + text(hash[1]);
}

export const EMPTY_SHORT_HASH = shortHash(EMPTY_HASH);
export const EMPTY_FULL_HASH = fullHash(EMPTY_HASH);

function word(digest: string, at: number): number {
  return (
    (digest.charCodeAt(at) << 24) |
    (digest.charCodeAt(at + 1) << 16) |
    (digest.charCodeAt(at + 2) << 8) |
    digest.charCodeAt(at + 3)
  );
}

function text(bits: number): string {
  return String.fromCharCode(bits >>> 24, (bits >>> 16) & 0xff, (bits >>> 8) & 0xff, bits & 0xff);
}

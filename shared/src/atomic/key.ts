import { BUCKET_BYTES_MAX } from '../protocol/limits.ts';
import type { FullKey } from '../ring/key.ts';

/** One byte of the stored bucket name marks the key space. */
export const ATOMIC_BUCKET_BYTES_MAX = BUCKET_BYTES_MAX - 1;

/**
 * Returns the stored name of an atomic bucket: the client's name followed by NUL, which no client's name
 * contains. A leading NUL would collide with the bucket registry.
 */
export function atomicBucket(bucket: Uint8Array): Uint8Array {
  const stored = new Uint8Array(bucket.length + 1);
  stored.set(bucket);
  return stored;
}

/** Equals `fullKey(atomicBucket(bucket), key)`. With a prefix as the key, it starts the range of a listing. */
export function atomicKey(bucket: Uint8Array, key: Uint8Array): FullKey {
  const full = new Uint8Array(2 + bucket.length + key.length);
  full[0] = bucket.length + 1;
  full.set(bucket, 1);
  full.set(key, 2 + bucket.length);
  return full;
}

export function isAtomicKey(full: FullKey): boolean {
  const bucketLength = full[0] ?? 0;
  return bucketLength > 1 && full[bucketLength] === 0;
}

import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';

// What requests weigh, when tenants take turns and in the load that operators see. A small get or put weighs 1.

/** A lock has a key and a queue, and a transaction or snapshot visits each of its keys twice. */
export const TWO_VISITS = 2;

/** What a value adds to the weight of its operation. */
export function weightOfBytes(bytes: number): number {
  return Math.floor(bytes / SMALL_BYTES_MAX);
}

/** The commit is one more write. */
export function weightOfTransaction(keys: number): number {
  return TWO_VISITS * keys + 1;
}

/** An owner replies with up to a hundred keys at a time. */
export function weightOfListing(keys: number): number {
  return Math.max(1, Math.ceil(keys / 100));
}

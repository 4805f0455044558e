import { DecodeError, Reader } from '@circlet/shared/codec/bytes.ts';
import { id, struct } from '@circlet/shared/codec/schema.ts';
import { EMPTY_HASH, fullHash, xor } from '@circlet/shared/merkle/hash.ts';
import type { Store } from '../store/store.ts';
import { snapshotSchema } from '../usage/bucket-counts.ts';
import { type SavedSummary, savedTrees } from './formats.ts';

const savedCounts = struct({ generation: id(16), rows: id(16), snapshot: snapshotSchema });
/** Ends the counts of a store with intents. 0.3.0 did not count such rows. */
const COUNTS_INTENTS = 1;

/**
 * Reads the trees and counts that a release up to 0.6.0 has saved at a clean stop, so that an upgrade reads no rows. They
 * have no log, and hold until the next row write. Throws {@link DecodeError}.
 */
export function readSavedAtStop(store: Store, record: Uint8Array): Omit<SavedSummary, 'logId'> {
  const reader = new Reader(record);
  const trees = savedTrees.read(reader);
  reader.finish();
  const rows = fullHash(trees.leaves.reduce((sum, { hash }) => xor(sum, hash), EMPTY_HASH));
  return { trees, staleLeaves: [], counts: countsOf(store, rows) };
}

/** The counts name the rows that they belong to, because a still earlier release may have changed those. */
function countsOf(store: Store, rows: string): SavedSummary['counts'] {
  const record = store.readDerived('usage');
  if (record === undefined) return undefined;
  try {
    const reader = new Reader(record);
    const counts = savedCounts.read(reader);
    if (store.indexedIntents().length > 0 && reader.u8() !== COUNTS_INTENTS) return undefined;
    reader.finish();
    return counts.rows === rows ? counts : undefined;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

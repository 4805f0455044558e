import type { Store } from './store.ts';

/**
 * The record of the saved Merkle trees (`summary/summary.ts`) also shows whether a release without stamps has written rows.
 *
 * Such a release erases the record with its first row write, unless it is empty, even if it cannot read it. This
 * release puts a mark in front of the trees, and keeps it when it erases them. So the mark is gone if a row may
 * have been written without a stamp. An earlier release takes the mark for a ring of no vnodes, and rebuilds.
 */
const RECORD = 'trees';
const MARK = 0;

/** Returns the saved trees, which are empty if there are none. */
export function readTrees(store: Store): Uint8Array {
  const record = store.readDerived(RECORD) ?? new Uint8Array(0);
  return record[0] === MARK ? record.subarray(1) : record;
}

export function writeTrees(store: Store, trees: Uint8Array): void {
  store.writeMeta(RECORD, hasStampMark(store) ? withMark(trees) : trees);
}

export function hasStampMark(store: Store): boolean {
  return store.readDerived(RECORD)?.[0] === MARK;
}

/** Call it only in a transaction that also outdates the positions from before the mark was lost. */
export function setStampMark(store: Store): void {
  store.writeMeta(RECORD, withMark(readTrees(store)));
}

function withMark(trees: Uint8Array): Uint8Array {
  const record = new Uint8Array(1 + trees.length);
  record[0] = MARK;
  record.set(trees, 1);
  return record;
}

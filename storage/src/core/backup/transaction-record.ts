import type { Store } from '../store/store.ts';

/**
 * The meta record that this disk has served a step of a transaction that writes. Backups pass it on, so that a cluster
 * without such transactions is never told that a backup is no cut (rule 56).
 */
const RECORD = 'transactions';

export function hasServedTransactions(store: Store): boolean {
  return store.readDerived(RECORD) !== undefined;
}

/** Returns false if a full disk prevents it. Such a node refuses the step too. */
export function recordTransactions(store: Store): boolean {
  if (!store.readOnly && !hasServedTransactions(store)) store.writeMeta(RECORD, Uint8Array.of(1));
  return !store.readOnly;
}

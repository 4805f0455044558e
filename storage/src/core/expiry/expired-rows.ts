import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { asOf, hasExpired } from '@circlet/shared/causality/expiry.ts';
import { outlineOf } from '@circlet/shared/causality/state-codec.ts';
import { endOf } from '@circlet/shared/causality/ttl.ts';
import type { QueriedRow, SweptRow } from '@circlet/shared/protocol/node-node/expiry.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Cycle } from '../effects.ts';
import { mergeInto, NOT_A_HINT } from '../replica/replica.ts';
import { isRow, type Replicas } from '../replica/replicas.ts';
import { type Row, stateOf } from '../store/row.ts';
import type { Store } from '../store/store.ts';
import { liveValueOf } from '../usage/live-value.ts';

/** Freeing an atomic value takes a round of Paxos, which a counter or a lock is too small to be worth. */
const ATOMIC_BYTES_MIN = 256;

/** Returns when a sweep first has something to free in a row, which may be never. */
export function firstExpiryOf(key: FullKey, { state }: Row, generation: string): number {
  let firstMs = Number.POSITIVE_INFINITY;
  if (isAtomicKey(key)) {
    const value = state.length < ATOMIC_BYTES_MIN ? undefined : liveValueOf(key, state, generation);
    return value !== undefined && value.bytes >= ATOMIC_BYTES_MIN ? value.expiresAtMs : firstMs;
  }
  for (const sibling of outlineOf(state)) if (!sibling.deleted) firstMs = Math.min(firstMs, endOf(sibling));
  return firstMs;
}

/** Returns the indexes of the rows for which this replica cannot vouch. */
export function differingRows(replicas: Replicas, rows: readonly SweptRow[]): number[] {
  return rows.flatMap((each, i) => (matchingRow(replicas, each) === undefined ? i : []));
}

export function expiredWrites(row: Row, expiredMs: number): string[] {
  return stateOf(row)
    .siblings.filter((sibling) => hasExpired(sibling, expiredMs))
    .map(({ writeId }) => writeId);
}

/** Returns the indexes of the rows with a write that outlasts `expiredMs` in a row or hint here, or may have done so. */
export function possiblyLiveRows(
  replicas: Replicas,
  rows: readonly QueriedRow[],
  expiredMs: number,
): number[] {
  return rows.flatMap(({ key, writeIds }, i) => {
    const { at } = replicas.place(key);
    const mayBeLive = [replicas.find('hints', at), replicas.find('rows', at)].some((copy) => {
      if (copy === undefined) return false;
      if (copy === 'corrupt' || copy.suspectSince !== undefined) return true;
      return stateOf(copy).siblings.some(
        (each) => endOf(each) > expiredMs && writeIds.includes(each.writeId),
      );
    });
    return mayBeLive ? i : [];
  });
}

/** Turns the values that had expired by `expiredMs` into tombstones, in those rows that have not changed. */
export function freeRows(
  cycle: Cycle,
  { store, replicas }: { readonly store: Store; readonly replicas: Replicas },
  rows: readonly SweptRow[],
  expiredMs: number,
): void {
  // A read-only store gets the tombstones by anti-entropy, once it has room.
  if (store.readOnly) return;
  for (const each of rows) {
    const row = matchingRow(replicas, each);
    if (row === undefined) continue;
    const part = { state: asOf(stateOf(row), expiredMs), requires: [] };
    const result = mergeInto(row, part, [], undefined, replicas.minter(cycle), NOT_A_HINT);
    if (result.kind === 'merged')
      replicas.storeMerged(cycle, 'rows', replicas.place(each.key).at, row, result);
  }
}

function matchingRow(replicas: Replicas, { key, digest }: SweptRow): Row | undefined {
  const { at, isWriteReplica } = replicas.place(key);
  const row = isWriteReplica ? replicas.find('rows', at) : undefined;
  return isRow(row) && row.digest === digest && row.suspectSince === undefined ? row : undefined;
}

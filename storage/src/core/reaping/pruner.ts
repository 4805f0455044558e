import { prune, pruneBusy } from '@circlet/shared/causality/prune.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Row } from '../store/row.ts';
import type { Entry, Locator, Store } from '../store/store.ts';
import { BusyRows } from './busy-rows.ts';

/**
 * What the last reap rounds have still to take from the rows of this node. A row that was not written since a round began is as
 * it was then, on all owners, and all of them fold it alike: when it is met, or by a pass through the store, whichever comes
 * first. So they are equal from the epoch on that ends the round, though their trees are not before the pass is over.
 */
export class Pruner {
  private readonly store: Store;
  private ring: Ring | undefined;
  /** Everything up to here is folded. */
  private cursor: Locator | undefined;
  isDone = true;
  /** Of the last round, until every write that was in flight during it has ended (`reaper.ts`). */
  busy: BusyRows | undefined;

  constructor(store: Store) {
    this.store = store;
  }

  /** A disk that is no member's had no part in any round: what a backup has brought to it may be known to nobody else. */
  adopt(ring: Ring, isMember: boolean): void {
    const isNew = ring.lastReapEpoch !== (this.ring?.lastReapEpoch ?? 0);
    this.ring = ring;
    const { reaping, epoch } = ring.topology;
    if (reaping !== undefined) this.busy = new BusyRows(epoch, ring.vnodes);
    else if (this.busy?.epoch !== ring.lastReapEpoch) this.busy = undefined;
    if (!isNew) return;
    this.cursor = undefined;
    this.isDone = !isMember || ring.lastReapEpoch === lastPass(this.store);
  }

  /** What the last round does to the row; undefined when it does nothing. */
  foldOf(at: Locator, { changedIn, suspectSince }: Row): Fold | undefined {
    // What replaced a damaged row may lack something that all others had then.
    if ((this.isDone && this.busy === undefined) || this.ring === undefined || suspectSince !== undefined)
      return undefined;
    const cut = this.ring.reapEpochOf(rangeOf(at.prefix, 0, this.ring.vnodes).vnode);
    // What an earlier one has cut is folded, but for rows that have come from a backup since.
    if (cut !== this.ring.lastReapEpoch) return undefined;
    const expiredMs = this.ring.topology.reaped?.expiredMs ?? 0;
    if (changedIn < cut) return this.isDone ? undefined : (state) => prune(state, cut, expiredMs);
    // Each time that it is met: a write that was in flight when the round ended brings the old ids back.
    const closed = this.busy?.epoch === cut ? this.busy.closedAtCut(at) : undefined;
    return closed && ((state) => pruneBusy(state, closed));
  }

  /** Some of what is here others have forgotten already: told to anybody, it would come back. On a full disk it stays. */
  get isRunning(): boolean {
    return !this.isDone && !this.store.readOnly;
  }

  /** Goes on with the pass; what was read. `settle` folds what is there, if it has to be. */
  step(limit: number, settle: (at: Locator) => void): readonly Entry[] {
    const { entries, isAll } = this.store.scanWithin('rows', this.cursor, {
      entries: limit,
      bytes: STEP_BYTES,
    });
    const last = entries.at(-1)?.at;
    // The key is a view into what was scanned, and outlives it.
    if (last !== undefined) this.cursor = { prefix: last.prefix, key: last.key.slice() };
    for (const entry of entries) if (entry.kind === 'found') settle(entry.at);
    if (isAll) {
      this.isDone = true;
      passed(this.store, this.ring?.lastReapEpoch ?? 0);
    }
    return entries;
  }
}

/** Returns the same state when there is nothing to remove, and undefined when nothing is left. */
export type Fold = (state: KeyState) => KeyState | undefined;

/** Nothing is left to fold of the round that began with this epoch. */
export function passed(store: Store, cut: number): void {
  const writer = new Writer();
  writer.varint(cut);
  store.writeMeta(RECORD, writer.finish());
}

/** The round whose pass is over. A record that is damaged costs another pass. */
function lastPass(store: Store): number {
  const record = store.readDerived(RECORD);
  return record === undefined || record.length === 0 ? 0 : new Reader(record).varint();
}

const RECORD = 'folded';
const STEP_BYTES = 512 * 1024;

import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { type AtomicPruning, isAtomicPrunable, pruneAtomic } from '@circlet/shared/atomic/prune.ts';
import { RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import { isPrunable, prune, pruneBusy } from '@circlet/shared/causality/prune.ts';
import { idsOf, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { decodeRow, encodeRow, type Row, stateFields, stateOf } from '../store/row.ts';
import {
  cursorAfter,
  type Entry,
  justBefore,
  type Locator,
  shareUpTo,
  type Store,
  valueBytes,
} from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { BusyRows } from './busy-rows.ts';

/**
 * Applies the result of the last reap round (`reaper.ts`) to this node's rows.
 *
 * In a reaped vnode, a row that has not been written since the round began is identical on all owners, so
 * each owner can prune it on its own and get the same result. A row is pruned when it is next accessed or
 * when a background pass reaches it, whichever comes first. Owners therefore agree from the epoch that ends
 * the round, although the Merkle trees of a vnode differ until the pass has left it behind. Whatever a node sends to
 * a peer or a backup meanwhile goes through {@link asPruned}, so nothing else waits for the pass.
 */
export class Pruner {
  private readonly store: Store;
  private readonly digestKey: SipKey;
  private readonly receiptMs: number;
  private ring: Ring | undefined;
  /** The last row that the background pass has visited. */
  private cursor: Locator | undefined;
  private unsavedRows = 0;
  isDone = true;
  /**
   * The busy rows of the latest round. The reaper drops them once every write that was in flight during the
   * round has ended.
   */
  busy: BusyRows | undefined;

  constructor(store: Store, digestKey: SipKey, receiptMs = RECEIPT_MS) {
    this.digestKey = digestKey;
    this.receiptMs = receiptMs;
    this.store = store;
  }

  /**
   * Starts a background pass if `ring` records a newly completed round. A disk that is not a member prunes
   * nothing: it took part in no round, and rows that it restored from a backup may exist nowhere else.
   */
  adopt(ring: Ring, isMember: boolean): void {
    const isNew = ring.lastReapEpoch !== (this.ring?.lastReapEpoch ?? 0);
    this.ring = ring;
    const { reaping, epoch } = ring.topology;
    if (reaping !== undefined) this.busy = new BusyRows(epoch, ring.vnodes);
    else if (this.busy?.epoch !== ring.lastReapEpoch) this.busy = undefined;
    if (!isNew) return;
    const { completed, begun } = passesOf(this.store);
    this.cursor = begun?.reapEpoch === ring.lastReapEpoch ? justBefore(begun.prefix) : undefined;
    this.isDone = !isMember || ring.lastReapEpoch === completed;
  }

  /**
   * Returns the function that applies the last round to this row, or undefined if the round does not affect
   * the row.
   */
  pruningFor(at: Locator, { changedIn, suspectSince }: Row): PruneState | undefined {
    // A row that replaced a corrupt one may lack writes that the other owners had when the round began.
    if (this.isDone || this.ring === undefined || suspectSince !== undefined) return undefined;
    const reapEpoch = this.ring.reapEpochOf(rangeOf(at.prefix, 0, this.ring.vnodes).vnode);
    // The last round skipped this vnode. Earlier rounds are applied already, and must not touch rows restored
    // from a backup since.
    if (reapEpoch !== this.ring.lastReapEpoch) return undefined;
    if (changedIn >= reapEpoch) return undefined;
    const expiredMs = this.ring.topology.reaped?.expiredMs ?? 0;
    return isAtomicKey(at.key)
      ? (state) => pruneAtomic(state, reapEpoch, expiredMs, this.atomicPruning)
      : (state) => prune(state, reapEpoch, expiredMs);
  }

  /**
   * Returns scanned rows as the pass will leave them, and writes nothing. An unpruned row would bring back what its
   * receiver has removed, or would never be pruned there.
   */
  readonly asPruned = (entries: readonly Entry[]): readonly Entry[] => {
    if (this.isDone) return entries;
    return entries.flatMap((entry): Entry | [] => {
      if (entry.kind === 'corrupt') return entry;
      const value = this.prunedValue(entry.at, entry.value);
      return value === undefined ? [] : { ...entry, value };
    });
  };

  /** Does that for one row. Returns undefined if the pass will remove it. */
  readonly prunedValue = (at: Locator, value: Uint8Array): Uint8Array | undefined => {
    if (this.isDone) return value;
    const row = decodeRow(value);
    const pruneState = this.pruningFor(at, row);
    if (pruneState === undefined) return value;
    const state = stateOf(row);
    const pruned = pruneState(state);
    if (pruned === state) return value;
    return pruned && encodeRow(this.withState(row, state, pruned));
  };

  /**
   * Returns a row that is about to be written, without its old superseded ids if it was busy during the round. That is
   * repeated with every write, because one that was in flight when the round ended can bring the ids back.
   */
  withoutOldIds(at: Locator, row: Row): Row {
    const { ring, busy } = this;
    if (ring === undefined || busy === undefined || row.suspectSince !== undefined) return row;
    const isReaped = ring.reapEpochOf(rangeOf(at.prefix, 0, ring.vnodes).vnode) === busy.epoch;
    const ids = isReaped ? busy.supersededAtStart(at) : undefined;
    if (ids === undefined) return row;
    const state = stateOf(row);
    const pruned = pruneBusy(state, ids);
    return pruned === state ? row : this.withState(row, state, pruned);
  }

  /** Returns the row with `pruned` in place of its `state`. */
  withState(row: Row, state: KeyState, pruned: KeyState): Row {
    return { ...row, ...stateFields(this.digestKey, pruned, idsOf(idsInMask(state, row.singleAttempt))) };
  }

  /** Returns whether the vnode has nothing left to prune. Until then, its tree differs from that of an owner which is ahead. */
  hasPassed(vnode: number): boolean {
    const { ring } = this;
    if (this.isDone || ring === undefined || ring.reapEpochOf(vnode) !== ring.lastReapEpoch) return true;
    return shareUpTo(this.cursor) >= (vnode + 1) / ring.vnodes;
  }

  /** Returns whether a reap round would have anything to remove from this state now. */
  isPrunable({ key }: Locator, state: KeyState, nowMs: number): boolean {
    return isAtomicKey(key) ? isAtomicPrunable(state, nowMs, this.atomicPruning) : isPrunable(state, nowMs);
  }

  private get atomicPruning(): AtomicPruning {
    return { generation: this.ring?.topology.generation ?? '', receiptMs: this.receiptMs };
  }

  /** Whether the background pass is running. A read-only store cannot prune, so its pass does not run. */
  get isRunning(): boolean {
    return !this.isDone && !this.store.readOnly;
  }

  get progress(): number | undefined {
    return this.isDone ? undefined : shareUpTo(this.cursor);
  }

  /** Runs one slice of the background pass. `settle` prunes the stored rows if necessary. */
  runSlice({ rows, bytes }: SliceSize, settle: (entries: readonly Entry[]) => void): Work | undefined {
    if (!this.isRunning) return undefined;
    const found = this.store.scanWithin('rows', this.cursor, { entries: rows, bytes });
    const { entries, isAll } = found;
    const last = cursorAfter(found);
    this.cursor = last ?? this.cursor;
    settle(entries);
    this.unsavedRows += entries.length;
    if (last !== undefined && this.unsavedRows >= SAVE_EVERY_ROWS) this.saveProgress(last.prefix);
    if (isAll) {
      this.isDone = true;
      markPassComplete(this.store, this.ring?.lastReapEpoch ?? 0);
      this.store.purge?.();
    }
    return { rows: entries.length, bytes: valueBytes(entries) };
  }

  /** Lets a restart go on from here. A pass over a large store takes hours. */
  private saveProgress(prefix: number): void {
    this.unsavedRows = 0;
    const writer = new Writer();
    writer.varint(passesOf(this.store).completed);
    writer.varint(this.ring?.lastReapEpoch ?? 0);
    writer.varint(prefix);
    this.store.writeMeta(META_KEY, writer.finish());
  }
}

/**
 * Prunes one state. Returns the same state if there is nothing to remove, and undefined if nothing is left.
 */
export type PruneState = (state: KeyState) => KeyState | undefined;

/** Records durably that the round with this reap epoch has been applied to every row. */
export function markPassComplete(store: Store, reapEpoch: number): void {
  const writer = new Writer();
  writer.varint(reapEpoch);
  store.writeMeta(META_KEY, writer.finish());
}

interface Passes {
  /** The reap epoch of the last completed pass. Earlier releases read only this. */
  readonly completed: number;
  /** A later pass, which has pruned the rows below `prefix`. */
  readonly begun?: { readonly reapEpoch: number; readonly prefix: number };
}

/** A corrupt record is harmless: it only causes another pass. */
function passesOf(store: Store): Passes {
  const record = store.readDerived(META_KEY);
  if (record === undefined || record.length === 0) return { completed: 0 };
  const reader = new Reader(record);
  const completed = reader.varint();
  if (reader.left === 0) return { completed };
  return { completed, begun: { reapEpoch: reader.varint(), prefix: reader.varint() } };
}

const SAVE_EVERY_ROWS = 10_000;
const META_KEY = 'folded';

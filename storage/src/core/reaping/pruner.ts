import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { type AtomicPruning, isAtomicPrunable, pruneAtomic } from '@circlet/shared/atomic/prune.ts';
import { RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import { isPrunable, prune, pruneBusy } from '@circlet/shared/causality/prune.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Row } from '../store/row.ts';
import { cursorAfter, justBefore, type Locator, shareUpTo, type Store, valueBytes } from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';
import { BusyRows } from './busy-rows.ts';

/**
 * Applies the result of the last reap round (`reaper.ts`) to this node's rows.
 *
 * In a reaped vnode, a row that has not been written since the round began is identical on all owners, so
 * each owner can prune it on its own and get the same result. A row is pruned when it is next accessed or
 * when a background pass reaches it, whichever comes first. Owners therefore agree from the epoch that ends
 * the round, although their Merkle trees differ until the pass is complete.
 */
export class Pruner {
  private readonly store: Store;
  private readonly receiptMs: number;
  private ring: Ring | undefined;
  /** The last row that the background pass has visited. */
  private cursor: Locator | undefined;
  private unsavedRows = 0;
  isDone = true;
  /** A refill or anti-entropy waits for the pass, so it takes all the room that requests leave. */
  isUrgent = false;
  /**
   * The busy rows of the latest round. The reaper drops them once every write that was in flight during the
   * round has ended.
   */
  busy: BusyRows | undefined;

  constructor(store: Store, receiptMs = RECEIPT_MS) {
    this.receiptMs = receiptMs;
    this.store = store;
  }

  /**
   * Starts a background pass if `ring` records a newly completed round. A disk that is not a member prunes
   * nothing: it took part in no round, and rows that it restored from a backup may exist nowhere else.
   */
  adopt(ring: Ring, isMember: boolean): void {
    const isNew = ring.lastReapEpoch !== (this.ring?.lastReapEpoch ?? 0);
    const isStarting = this.ring === undefined;
    this.ring = ring;
    const { reaping, epoch } = ring.topology;
    if (reaping !== undefined) this.busy = new BusyRows(epoch, ring.vnodes);
    else if (this.busy?.epoch !== ring.lastReapEpoch) this.busy = undefined;
    if (!isNew) return;
    const { completed, begun } = passesOf(this.store);
    this.cursor = begun?.reapEpoch === ring.lastReapEpoch ? justBefore(begun.prefix) : undefined;
    // A node that has been down needs repair.
    this.isUrgent = isStarting;
    this.isDone = !isMember || ring.lastReapEpoch === completed;
  }

  /**
   * Returns the function that applies the last round to this row, or undefined if the round does not affect
   * the row.
   */
  pruningFor(at: Locator, { changedIn, suspectSince }: Row): PruneState | undefined {
    // A row that replaced a corrupt one may lack writes that the other owners had when the round began.
    if ((this.isDone && this.busy === undefined) || this.ring === undefined || suspectSince !== undefined)
      return undefined;
    const reapEpoch = this.ring.reapEpochOf(rangeOf(at.prefix, 0, this.ring.vnodes).vnode);
    // The last round skipped this vnode. Earlier rounds are applied already, and must not touch rows restored
    // from a backup since.
    if (reapEpoch !== this.ring.lastReapEpoch) return undefined;
    const expiredMs = this.ring.topology.reaped?.expiredMs ?? 0;
    if (changedIn < reapEpoch && !this.isDone && isAtomicKey(at.key))
      return (state) => pruneAtomic(state, reapEpoch, expiredMs, this.atomicPruning);
    if (changedIn < reapEpoch) return this.isDone ? undefined : (state) => prune(state, reapEpoch, expiredMs);
    // Repeated on every access, because a write that was in flight when the round ended can bring the old ids
    // back.
    const superseded = this.busy?.epoch === reapEpoch ? this.busy.supersededAtStart(at) : undefined;
    return superseded && ((state) => pruneBusy(state, superseded));
  }

  /** Returns whether a reap round would have anything to remove from this state now. */
  isPrunable({ key }: Locator, state: KeyState, nowMs: number): boolean {
    return isAtomicKey(key) ? isAtomicPrunable(state, nowMs, this.atomicPruning) : isPrunable(state, nowMs);
  }

  private get atomicPruning(): AtomicPruning {
    return { generation: this.ring?.topology.generation ?? '', receiptMs: this.receiptMs };
  }

  /**
   * Whether the background pass is running. Until it ends, the store holds data that other owners have
   * already removed, and sending rows to a peer would resurrect that data. A read-only store cannot prune, so its
   * pass does not run.
   */
  get isRunning(): boolean {
    return !this.isDone && !this.store.readOnly;
  }

  get progress(): number | undefined {
    return this.isDone ? undefined : shareUpTo(this.cursor);
  }

  /** Runs one slice of the background pass. `settle` prunes a stored row if necessary. */
  runSlice({ rows, bytes }: SliceSize, settle: (at: Locator, value: Uint8Array) => void): Work | undefined {
    if (!this.isRunning) return undefined;
    const found = this.store.scanWithin('rows', this.cursor, { entries: rows, bytes });
    const { entries, isAll } = found;
    const last = cursorAfter(found);
    this.cursor = last ?? this.cursor;
    for (const entry of entries) if (entry.kind === 'found') settle(entry.at, entry.value);
    this.unsavedRows += entries.length;
    if (last !== undefined && this.unsavedRows >= SAVE_EVERY_ROWS) this.saveProgress(last.prefix);
    if (isAll) {
      this.isDone = true;
      markPassComplete(this.store, this.ring?.lastReapEpoch ?? 0);
      this.store.purge?.();
    }
    return { rows: entries.length, bytes: valueBytes(entries) };
  }

  /** Lets a restart go on from here. A pass over a large store takes hours, and anti-entropy waits for it. */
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

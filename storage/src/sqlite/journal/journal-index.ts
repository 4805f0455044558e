import { must } from '@circlet/shared/assert.ts';
import { RING_END } from '../../core/store/store.ts';
import type { Address } from './journal-table.ts';
import type { UndoLog } from './undo-log.ts';

/** The ring is drained in this many equal arcs, so that one step takes a few milliseconds at most. */
export const ARCS = 1024;
const ARC_LENGTH = RING_END / ARCS;

interface Arc {
  /** The prefixes whose current row is in the journal. */
  readonly pending: Map<number, Address>;
  /** The chunk with the record that says that this arc was drained, or 0. */
  readonly drainedAt: number;
}

/**
 * What the journal's records add up to: which rows are pending, and how far the sweep has come. Records are
 * applied here both when they are appended and when they are replayed, so a restart finds the same state.
 */
export class JournalIndex {
  /** The arc to drain next, which is the one that has waited longest. */
  nextArc = 0;
  private readonly arcs: Arc[] = Array.from({ length: ARCS }, () => ({ pending: new Map(), drainedAt: 0 }));
  private readonly undoLog: UndoLog;

  constructor(undoLog: UndoLog) {
    this.undoLog = undoLog;
  }

  /** Returns where the current row of this prefix is, if it is in the journal. */
  addressOf(prefix: number): Address | undefined {
    return this.arcs[arcOf(prefix)]?.pending.get(prefix);
  }

  /** The oldest chunk that may hold a pending row. Every arc has been drained since the earlier ones. */
  get neededSeq(): number {
    return this.arc(this.nextArc).drainedAt;
  }

  /** Yields the pending prefixes from `first` up to but excluding `end`, in order. */
  *pendingIn(first: number, end: number): Generator<number, undefined> {
    for (let arc = Math.max(0, arcOf(first)); arc < ARCS && arc * ARC_LENGTH < end; arc++) {
      if (this.arc(arc).pending.size === 0) continue;
      for (const prefix of this.pendingOf(arc)) if (prefix >= first && prefix < end) yield prefix;
    }
  }

  /** Returns the pending prefixes of an arc, in order. */
  pendingOf(arc: number): Float64Array {
    return new Float64Array(this.arc(arc).pending.keys()).toSorted();
  }

  /** Takes in a record of the chunk `seq`. */
  apply(tag: number, address: Address, seq: number): void {
    if (tag < 0) this.clearArc(-1 - tag, seq);
    else if (tag < RING_END) this.setPending(tag, address);
    else this.setPending(tag - RING_END, undefined);
  }

  private setPending(prefix: number, address: Address | undefined): void {
    const { pending } = this.arc(arcOf(prefix));
    const before = pending.get(prefix);
    this.undoLog.add(() => setOrDelete(pending, prefix, before));
    setOrDelete(pending, prefix, address);
  }

  private clearArc(arc: number, seq: number): void {
    const before = this.arc(arc);
    this.undoLog.add(() => {
      this.arcs[arc] = before;
      this.nextArc = arc;
    });
    this.arcs[arc] = { pending: new Map(), drainedAt: seq };
    this.nextArc = (arc + 1) % ARCS;
  }

  private arc(arc: number): Arc {
    return must(this.arcs[arc], 'a prefix is on the ring');
  }
}

/** The tag of a record that holds the row of this prefix. */
export const rowTag = (prefix: number): number => prefix;
/** The tag of a record that says that this prefix was written or deleted in place. */
export const inPlaceTag = (prefix: number): number => RING_END + prefix;
/** The tag of a record that says that the pending rows of this arc were copied into place. */
export const drainedTag = (arc: number): number => -1 - arc;

const arcOf = (prefix: number): number => Math.floor(prefix / ARC_LENGTH);

function setOrDelete(pending: Map<number, Address>, prefix: number, address: Address | undefined): void {
  if (address === undefined) pending.delete(prefix);
  else pending.set(prefix, address);
}

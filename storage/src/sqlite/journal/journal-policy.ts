import { RING_END } from '../../core/store/store.ts';

/** Decides which writes go through the journal, and how long it grows. No choice affects what is read. */
export interface JournalPolicy {
  /** `isInPlace` says that the row to be replaced is in the `rows` table. */
  accepts(prefix: number, bytes: number, isInPlace: boolean): boolean;
  /** The bytes that the journal takes in during one sweep of the ring. */
  readonly sweepBytes: number;
}

const MIB = 1024 * 1024;
/** Three such rows fit a chunk. Too few larger ones could share the cost of writing a page. */
const ROW_BYTES_MAX = 1330;
/** Together with the least weight of a write, the upper limit bounds the index at 131,072 entries. */
const SWEEP_BYTES_MIN = 8 * MIB;
const SWEEP_BYTES_MAX = 48 * MIB;
/** In a smaller store, the journal would take many times the space of the rows. */
const STORE_BYTES_MIN = MIB;
/** In a larger store, a sweep finds less than one row per page, so it saves no page writes. */
const STORE_BYTES_MAX = 16 * SWEEP_BYTES_MAX;
/** A write that lands this close to the previous one, in bytes of the table, shares its page. */
const NEAR_BYTES = 4096;
/** Asking SQLite for the size of the store costs as much as a write. */
const WRITES_PER_MEASUREMENT = 256;

/**
 * Uses the journal for small new rows at scattered places in a store of medium size. An update of a row in
 * place splits no page, so the journal would save it no CPU, and would make reads of the row dearer.
 */
export class SizeBasedPolicy implements JournalPolicy {
  private readonly measure: () => number;
  private storeBytes = 0;
  private writes = 0;
  private lastPrefix = 0;

  /** `measure` returns the size of the store, including its journal. */
  constructor(measure: () => number) {
    this.measure = measure;
  }

  accepts(prefix: number, bytes: number, isInPlace: boolean): boolean {
    if (this.writes++ % WRITES_PER_MEASUREMENT === 0) this.storeBytes = this.measure();
    const { storeBytes } = this;
    // Refills and restores write in ring order.
    const isNear = (Math.abs(prefix - this.lastPrefix) / RING_END) * storeBytes < NEAR_BYTES;
    this.lastPrefix = prefix;
    if (isInPlace || isNear || bytes > ROW_BYTES_MAX) return false;
    return storeBytes >= STORE_BYTES_MIN && storeBytes <= STORE_BYTES_MAX;
  }

  get sweepBytes(): number {
    return Math.min(SWEEP_BYTES_MAX, Math.max(SWEEP_BYTES_MIN, this.storeBytes / 2));
  }
}

import { type Entry, valueBytes } from '../store/store.ts';

/**
 * Limits anti-entropy to a number of bytes a second and of rows a slice, and pauses it when a slice starts
 * late. A request that arrived at the slice's due time waited just as long, so lateness measures foreground
 * latency without a threshold for each machine.
 */
export class Budget {
  rows = 0;
  bytes = 0;
  private readonly bytesPerSecond: number;
  /** Since when every slice has been late and has received no budget, on the monotonic clock. */
  private lateSinceMs: number | undefined;

  constructor(bytesPerSecond: number) {
    this.bytesPerSecond = bytesPerSecond;
  }

  /** Starts the slice that was due at `dueMs`. */
  begin(nowMs: number, dueMs: number): void {
    // Carry over an overdraft, but not one that would stop all work for long.
    this.rows = Math.min(0, Math.max(this.rows, -OVERDRAFT_ROWS_MAX));
    let slices = 1;
    if (nowMs - dueMs > LATE_MS) {
      const starvedMs = nowMs - (this.lateSinceMs ??= dueMs);
      if (starvedMs < STARVED_MS) return;
      // Grant a tenth of the missed budget. Otherwise a node that is always busy or slow would never be
      // repaired.
      slices = Math.min(starvedMs, 2 * STARVED_MS) / SLICE_MS / 10;
      this.lateSinceMs = nowMs;
    } else {
      this.lateSinceMs = undefined;
    }
    this.rows += slices * ROWS_PER_SLICE;
    const bytes = (slices * SLICE_MS * this.bytesPerSecond) / 1000;
    // Carry over any overdraft from a large state.
    this.bytes = Math.min(bytes, this.bytes + bytes);
  }

  /** Charges rows that were read. */
  read(entries: readonly Entry[]): void {
    this.rows -= entries.length + valueBytes(entries) / BYTES_PER_ROW;
  }

  get isSpent(): boolean {
    return this.rows <= 0 || this.bytes <= 0;
  }
}

export const SLICE_MS = 25;
/** At 5 µs a row, a tenth of a slice. Reading and verifying `BYTES_PER_ROW` costs as much as one row. */
const ROWS_PER_SLICE = 512;
const BYTES_PER_ROW = 8 * 1024;
const OVERDRAFT_ROWS_MAX = 4 * ROWS_PER_SLICE;
const LATE_MS = 20;
const STARVED_MS = 1_000;

import { type Entry, valueBytes } from '../store/store.ts';

/**
 * What background work may take from the foreground: so many bytes a second, so many rows in one step, and nothing at all
 * for a while when the step itself came late. A step that was due and was not run is what a request that arrived then had to
 * wait, so no other measure of foreground latency is needed, nor a threshold per machine.
 */
export class Budget {
  rows = 0;
  bytes = 0;
  private readonly bytesPerSecond: number;
  /** Since when all steps have come late and got nothing, on the monotonic clock. */
  private lateSinceMs: number | undefined;

  constructor(bytesPerSecond: number) {
    this.bytesPerSecond = bytesPerSecond;
  }

  /** A step begins that was due at `dueMs`. */
  begin(nowMs: number, dueMs: number): void {
    this.rows = 0;
    let steps = 1;
    if (nowMs - dueMs > LATE_MS) {
      const starvedMs = nowMs - (this.lateSinceMs ??= dueMs);
      if (starvedMs < STARVED_MS) return;
      // Else a pod that is always busy, or has a slow disk, would never be repaired: a tenth of what it did not get for so long.
      steps = Math.min(starvedMs, 2 * STARVED_MS) / STEP_MS / 10;
      this.lateSinceMs = nowMs;
    } else {
      this.lateSinceMs = undefined;
    }
    this.rows = steps * ROWS_PER_STEP;
    const bytes = (steps * this.bytesPerSecond * STEP_MS) / 1000;
    // What a large state took too much is made up for.
    this.bytes = Math.min(bytes, this.bytes + bytes);
  }

  /** Rows were read. */
  read(entries: readonly Entry[]): void {
    this.rows -= entries.length + valueBytes(entries) / BYTES_PER_ROW;
  }

  get isSpent(): boolean {
    return this.rows <= 0 || this.bytes <= 0;
  }
}

export const STEP_MS = 25;
/** At 5 µs each a tenth of a step; so long it takes to read and verify some kilobytes, too. */
const ROWS_PER_STEP = 512;
const BYTES_PER_ROW = 8 * 1024;
const LATE_MS = 20;
const STARVED_MS = 1_000;

import { clamp } from './budget.ts';
import type { JobCosts } from './job.ts';

/**
 * Estimates what a slice of one job takes: a fixed time, which is mostly the commit's fsync, and a time
 * for each row. A slice that writes is now and then given a single row, to tell the two apart. Otherwise a slow
 * disk would make the slices ever smaller without making them shorter.
 */
export class SliceCost {
  private readonly isWriting: boolean;
  private readonly rowsMin: number;
  private readonly rowsMax: number;
  private rowOperations: number;
  private rowMs = FIRST_ROW_MS;
  private fixedMs = 0;
  private lastProbeMs = 0;
  private slices = 0;

  constructor({ rows, isWriting, rowsMin, rowsMax }: JobCosts) {
    this.isWriting = isWriting === true;
    this.rowsMin = rowsMin ?? ROWS_MIN[rows];
    this.rowsMax = rowsMax ?? ROWS_MAX;
    this.rowOperations = rows === 'scattered' ? 1 : 0;
  }

  /** Returns the rows of the next slice, which take `workMs`, or more if the fixed time would outweigh that. */
  nextRows(workMs: number, operationsMax: number): number {
    const isProbe = this.isWriting && this.slices % PROBE_EVERY === 0;
    this.slices++;
    if (isProbe) return PROBE_ROWS;
    const rows = Math.max(workMs, WORK_PER_FIXED * this.fixedMs) / this.rowMs;
    return Math.round(clamp(Math.min(rows, operationsMax / this.rowOperations), this.rowsMin, this.rowsMax));
  }

  recordOperations(rows: number, operations: number): void {
    if (rows > 0) this.rowOperations += (operations / rows - this.rowOperations) / 4;
  }

  /** Records a slice that was allowed `allowed` rows and handled `rows`. */
  record(allowed: number, rows: number, tookMs: number): void {
    if (allowed === PROBE_ROWS) {
      // One probe can coincide with a checkpoint or a garbage collection.
      this.fixedMs = Math.min(tookMs, this.lastProbeMs);
      this.lastProbeMs = tookMs;
    } else if (rows >= this.rowsMin) {
      // So can any other slice, which must not move the estimate far.
      const sample = Math.min(4 * this.rowMs, Math.max(ROW_MS_MIN, (tookMs - this.fixedMs) / rows));
      this.rowMs += (sample - this.rowMs) / 4;
    }
  }
}

/** Slower than most machines, so that the first slices are short. */
const FIRST_ROW_MS = 0.05;
const ROW_MS_MIN = 0.0005;
const PROBE_EVERY = 32;
const PROBE_ROWS = 1;
/** Slices then spend at least 60% of their time on rows. */
const WORK_PER_FIXED = 1.5;
/** Either is about two pages, which take two milliseconds if they miss the cache. */
const ROWS_MIN = { 'in order': 8, scattered: 2 };
const ROWS_MAX = 2_048;

import { BYTES_PER_ROW } from './budget.ts';
import type { JobCosts, JobName } from './job.ts';

/** Scattered rows take about as long as writes, so a slice must be far smaller than a commit group. */
const ROWS_MAX = { scattered: 16, 'in order': 512 };

/**
 * Counts the rows that a node owes to each job that restores copies: one for every write. A saturated node then makes
 * up for a missed write as often as it stores a new one. Time would be no measure, because no slice has a commit to itself.
 */
export class Debt {
  private earned = 0;
  /** For each job, the value of `earned` up to which it has had its rows. */
  private readonly paid = new Map<JobName, number>();

  onWrite(bytes: number): void {
    this.earned += Math.max(1, bytes / BYTES_PER_ROW);
  }

  rowsOwed(name: JobName, job: JobCosts): number {
    return job.restoresCopies ? Math.min(ROWS_MAX[job.rows], this.earned - (this.paid.get(name) ?? 0)) : 0;
  }

  pay(name: JobName, job: JobCosts, rows: number): void {
    this.paid.set(name, this.earned - Math.max(0, this.rowsOwed(name, job) - rows));
  }
}

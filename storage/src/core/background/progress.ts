import { JOB_DONE, type JobReport } from '@circlet/shared/protocol/operator-node/jobs.ts';

interface Sample {
  readonly atMs: number;
  readonly done: number;
  /** When the job last advanced, and how long that advance took. A large cleanup advances only once for each vnode. */
  readonly advanced: { readonly atMs: number; readonly tookMs: number };
}

/** Estimates the time that each job has left, from its pace in the last five to ten minutes. */
export class JobProgress {
  private readonly samples = new Map<string, Readonly<Record<'older' | 'newer' | 'last', Sample>>>();

  /** Records the share of a job that is done, or undefined if the job is not running. */
  record(name: string, done: number | undefined, atMs: number): void {
    if (done === undefined) {
      this.samples.delete(name);
      return;
    }
    const known = this.samples.get(name);
    const share = Math.min(1, Math.max(0, done));
    const tookMs = atMs - (known?.last.advanced.atMs ?? atMs);
    const last = {
      atMs,
      done: share,
      advanced: known?.last.done === share ? known.last.advanced : { atMs, tookMs },
    };
    // A job that has gone backwards has begun again.
    const { older, newer } = known && known.last.done <= last.done ? known : { older: last, newer: last };
    this.samples.set(
      name,
      atMs - newer.atMs < WINDOW_MS ? { older, newer, last } : { older: newer, newer: last, last },
    );
  }

  /** Leaves out jobs that have only just begun, of which most end within a second. */
  get report(): readonly JobReport[] {
    return [...this.samples].flatMap(([name, { older, last }]) => {
      if (older === last) return [];
      const leftMs = Math.round(((1 - last.done) * (last.atMs - older.atMs)) / (last.done - older.done));
      const isStalled = last.atMs - last.advanced.atMs > STALLED_MS + 3 * last.advanced.tookMs;
      return {
        name,
        done: Math.floor(last.done * JOB_DONE),
        leftMs: Number.isSafeInteger(leftMs) && !isStalled ? leftMs : undefined,
      };
    });
  }
}

const STALLED_MS = 10_000;
const WINDOW_MS = 300_000;

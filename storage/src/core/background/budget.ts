import type { JobCosts, SliceSize, Work } from './job.ts';

/** All that decides how much background work clients meet. */
export const BUDGET = {
  /** Jobs pause only for this long after a request, so that a probe hardly slows them. */
  protectMs: 50,
  /** Shares of the volume's IOPS: jobs fill what requests leave of `total`, but take at least `min`. */
  diskShare: { total: 0.7, min: 0.1 },
  /** The most of the thread and the volume that routine jobs take together. Jobs that restore copies take all the room that requests leave. */
  routineShare: 0.3,
  /** The disk operations of one slice beside clients. */
  sliceOperations: 24,
  /** The work in one slice, right after a request and at most. Shorter slices would mostly be commits. */
  sliceMs: { routine: 1.5, restoring: 4, max: 40 },
  /** A slice may take a hundredth of the time since the last request, so few requests meet a long one. */
  quietPerWork: 100,
  /** A slice that is due lets requests go first for this long, so a saturated node still gives jobs some time. */
  yieldMs: 15,
  /** On a saturated node, a chore lets the jobs that restore copies or must keep up go first for this long. */
  choreWaitMsMax: 1_000,
  /** A slice among the writes has at least this many rows, because each slice costs messages. */
  owedRowsMin: 16,
  /** A slice that met a frozen process or disk must not stop all jobs for several times as long. */
  pauseMsMax: 500,
  /** How often a writing job looks whether the engine's write stall has ended. */
  stallPollMs: 50,
} as const;

/** The volume under a store. Its counters include what requests cause. */
export interface Volume {
  readonly iops: number;
  reads(): number;
  writes(): number;
  /** Whether the engine must catch up with its own work, before a write can go on without blocking the thread. */
  isStalled?(): boolean;
}

/** The end of a pause if the volume has room, and if it has none. */
type Pause = Readonly<Record<'earliestMs' | 'latestMs', number>>;
const NO_PAUSE: Pause = { earliestMs: Number.NEGATIVE_INFINITY, latestMs: Number.NEGATIVE_INFINITY };

/**
 * Decides how long jobs pause after a slice, so that they keep to their shares of the thread and the volume. It
 * counts disk operations, because a volume with a limit is fast until it stalls, and so time gives no warning.
 */
export class Budget {
  private readonly volume: Volume | undefined;
  private lastRequestMs = Number.NEGATIVE_INFINITY;
  /** A moving average, as of the last request. */
  private requestsPerSecond = 0;
  /** Jobs that restore copies do not sit out the pauses of the others. */
  private readonly pauses = { restoring: NO_PAUSE, routine: NO_PAUSE };
  /** When the volume, at its total share, would have finished the `operations` that it had been given by `atMs`. */
  private backlog = { operations: 0, atMs: Number.NEGATIVE_INFINITY, endsMs: Number.NEGATIVE_INFINITY };

  constructor(volume: Volume | undefined) {
    this.volume = volume;
  }

  onRequest(nowMs: number): void {
    this.requestsPerSecond = 1 + this.requestsPerSecond * Math.exp((this.lastRequestMs - nowMs) / 1000);
    this.lastRequestMs = nowMs;
  }

  /** Returns the time that a slice may work, and the disk operations that it may cause. */
  allowance(job: JobCosts, nowMs: number): { readonly ms: number; readonly operations: number } {
    const { sliceMs, quietPerWork, sliceOperations } = BUDGET;
    const isLimited = this.volume !== undefined && nowMs < this.protectedUntilMs;
    const owed = (this.owedPerSecond(job) * 2 * BUDGET.yieldMs) / 1000;
    return {
      ms: clamp((nowMs - this.lastRequestMs) / quietPerWork, sliceMs[kindOf(job)], sliceMs.max),
      operations: isLimited ? Math.max(sliceOperations, owed) : Number.POSITIVE_INFINITY,
    };
  }

  charge(job: JobCosts, beganMs: number, tookMs: number, operations: number): void {
    const { diskShare, routineShare, pauseMsMax } = BUDGET;
    const most = job.restoresCopies
      ? { thread: 1, disk: diskShare.total }
      : { thread: routineShare, disk: routineShare };
    const endMs = (share: number) => {
      const diskMs = this.diskMs(operations, share, this.owedPerSecond(job));
      return beganMs + Math.min(tookMs + pauseMsMax, Math.max(tookMs / most.thread, diskMs));
    };
    this.pauses[kindOf(job)] = { earliestMs: endMs(most.disk), latestMs: endMs(diskShare.min) };
  }

  /** Adds the operations since the last call to the volume's backlog. */
  observe(nowMs: number): void {
    const { volume, backlog } = this;
    const operations = volume === undefined ? 0 : volume.reads() + volume.writes();
    const addedMs = this.diskMs(operations - backlog.operations, BUDGET.diskShare.total);
    const endsMs = Math.min(Math.max(backlog.endsMs, backlog.atMs) + addedMs, nowMs + BUDGET.pauseMsMax);
    this.backlog = { operations, atMs: nowMs, endsMs };
  }

  /** Returns when the job's next slice may begin. */
  nextSliceMs(job: JobCosts): number {
    const { earliestMs, latestMs } = this.pauses[kindOf(job)];
    return Math.min(this.protectedUntilMs, clamp(this.backlog.endsMs, earliestMs, latestMs));
  }

  private get protectedUntilMs(): number {
    return this.lastRequestMs + BUDGET.protectMs;
  }

  private diskMs(operations: number, share: number, perSecondMin = 0): number {
    return this.volume === undefined
      ? 0
      : (1000 * operations) / Math.max(perSecondMin, share * this.volume.iops);
  }

  private owedPerSecond(job: JobCosts): number {
    return job.mustKeepUp ? 2 * this.requestsPerSecond : 0;
  }
}

const kindOf = ({ restoresCopies }: JobCosts) => (restoresCopies ? 'restoring' : 'routine');

/**
 * Returns the disk operations of a slice's rows. Writes are estimated, because they reach the volume only with a later
 * checkpoint. `reads` were counted, but may include read-ahead and those of requests.
 */
export function operationsOf(job: JobCosts, { rows, bytes, rowsWritten }: Work, reads: number): number {
  const pages = bytes / BYTES_PER_PAGE;
  const written = job.isWriting ? pages / pagesPerWrite(job) + (job.rows === 'scattered' ? rows : 0) : 0;
  return (
    (rowsWritten === undefined ? written : Math.min(rowsWritten, pages)) + Math.min(reads, pages + 2 * rows)
  );
}

/** Returns the size of a slice of so many rows, which causes at most `writes`. */
export function sizeOf(job: JobCosts, rows: number, writes: number): SliceSize {
  const writable = job.isWriting ? writes * pagesPerWrite(job) * BYTES_PER_PAGE : BYTES_MAX;
  return { rows, bytes: Math.min(rows * BYTES_PER_ROW, writable, BYTES_MAX) };
}

/** A cautious figure for neighbouring pages, whose writes the kernel merges. */
export const PAGES_PER_WRITE = 4;
const pagesPerWrite = ({ isAppending }: JobCosts): number => (isAppending ? PAGES_PER_WRITE : 1);

export const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value));

export const OPERATIONS_PER_COMMIT = 2;
/** Handling this many bytes costs about as much time as one small row. */
export const BYTES_PER_ROW = 2_048;
/** Keys, the key index and free space take the rest of 4 KiB. */
const BYTES_PER_PAGE = 3_000;
/** Small enough for one frame. */
const BYTES_MAX = 512 * 1024;

import { after, type Step } from '../effects.ts';
import { StepCost } from './step-cost.ts';

/** How much one step may read or write. It may exceed this by one row. */
export interface StepSize {
  readonly rows: number;
  readonly bytes: number;
}

/** What a step has read or written. */
export interface Work extends StepSize {
  /** The bytes that it sent to a peer or took from one, which count towards the rate limit. */
  readonly transferred?: number;
}

/** One step of work. Returns undefined if there was nothing to do. It must not throw. */
export type Job = (step: Step, size: StepSize) => Work | undefined;

/** Each kind of work has its own cost per row. */
const KINDS = {
  build: { isWriting: false, isTransfer: false },
  scan: { isWriting: false, isTransfer: false },
  verify: { isWriting: false, isTransfer: false },
  sweep: { isWriting: false, isTransfer: false },
  list: { isWriting: false, isTransfer: true },
  serve: { isWriting: false, isTransfer: true },
  merge: { isWriting: true, isTransfer: true },
  drop: { isWriting: true, isTransfer: false },
  prune: { isWriting: true, isTransfer: false },
  hint: { isWriting: true, isTransfer: false },
} as const;
export type WorkKind = keyof typeof KINDS;

/**
 * Runs bulk work in the time that requests leave: refills, moves, tree builds, scans for watches, and the cleanup
 * after a move or a reap round.
 *
 * Each job runs in a commit group of its own, on a timer without delay. The host handles timers after the
 * messages that have arrived, so a request waits for at most the one step that is running. If requests have
 * arrived, the job lets their replies go first. It runs beside them only once it has waited {@link STARVED_MS}.
 *
 * The next timer shows how long the step took, commit included, and {@link StepCost} turns that into the size of
 * later steps. Steps are short after a request, and grow for as long as none arrives.
 */
export class Pacer {
  private readonly bytesPerSecond: number;
  /** At most one job waits per key, and jobs run in arrival order. */
  private readonly waiting = new Map<string, { readonly kind: WorkKind; readonly job: Job }>();
  private readonly costs = new Map<WorkKind, StepCost>();
  private timer: { readonly id: number; readonly dueMs: number } | undefined;
  private timers = 0;
  /** Records the duration of the last step, given the time at which it ended. */
  private measure: ((endedMs: number) => void) | undefined;
  private lastRequestMs = Number.NEGATIVE_INFINITY;
  private hasNewRequests = false;
  private yieldingSinceMs: number | undefined;
  /** When the rate limit allows the next transfer. */
  private transferAtMs = Number.NEGATIVE_INFINITY;

  /** `bytesPerSecond` limits transfers, and may be infinite. */
  constructor(bytesPerSecond: number) {
    this.bytesPerSecond = bytesPerSecond;
  }

  /** Records a read, write or listing from a coordinator. */
  onRequest(nowMs: number): void {
    this.lastRequestMs = nowMs;
    this.hasNewRequests = true;
  }

  /** Discards the waiting jobs, which belong to an earlier topology. */
  clear(): void {
    this.waiting.clear();
  }

  /** Queues a job, replacing any that waits under the same key. */
  submit(step: Step, key: string, kind: WorkKind, job: Job): void {
    this.waiting.set(key, { kind, job });
    this.wakeIn(step, this.waitMs(kind, step.now.monoMs));
  }

  /** Queues a job that runs again and again, until it has nothing to do. */
  repeat(step: Step, key: string, kind: WorkKind, job: Job): void {
    this.submit(step, key, kind, (later, size) => {
      const work = job(later, size);
      if (work !== undefined) this.repeat(later, key, kind, job);
      return work;
    });
  }

  onTimer(step: Step, id: number): void {
    if (this.timer?.id !== id) return;
    const { monoMs } = step.now;
    const { hasNewRequests } = this;
    this.measure?.(monoMs);
    this.timer = this.measure = undefined;
    this.hasNewRequests = false;
    const waiting = [...this.waiting];
    const next = waiting.find(([, { kind }]) => this.waitMs(kind, monoMs) === 0);
    if (next === undefined) {
      this.yieldingSinceMs = undefined;
      if (waiting.length > 0) this.wakeIn(step, this.transferAtMs - monoMs);
      return;
    }
    this.wakeIn(step, 0);
    if (hasNewRequests && monoMs - (this.yieldingSinceMs ??= monoMs) < STARVED_MS) return;
    this.yieldingSinceMs = undefined;
    const [key, { kind, job }] = next;
    this.waiting.delete(key);
    this.run(step, kind, job, hasNewRequests);
  }

  private run(step: Step, kind: WorkKind, job: Job, isBesideRequests: boolean): void {
    const { monoMs } = step.now;
    const cost = this.costs.get(kind) ?? new StepCost(KINDS[kind].isWriting);
    this.costs.set(kind, cost);
    const quietMs = monoMs - this.lastRequestMs;
    const rows = cost.nextRows(Math.min(WORK_MS_MAX, Math.max(WORK_MS_MIN, quietMs / QUIET_PER_WORK)));
    const burst = KINDS[kind].isTransfer ? (this.bytesPerSecond * BURST_MS) / 1000 : BYTES_MAX;
    const work = job(step, { rows, bytes: Math.min(rows * BYTES_PER_ROW, BYTES_MAX, burst) });
    if (work === undefined) return;
    const transferMs = (1000 * (work.transferred ?? 0)) / this.bytesPerSecond;
    this.transferAtMs = Math.max(this.transferAtMs, monoMs - BURST_MS) + transferMs;
    // The duration of a commit group that also served requests says little about the job.
    if (isBesideRequests) return;
    const handled = Math.max(work.rows, work.bytes / BYTES_PER_ROW);
    this.measure = (endedMs) => cost.record(rows, handled, endedMs - monoMs);
  }

  private waitMs(kind: WorkKind, nowMs: number): number {
    const waitMs = this.transferAtMs - nowMs;
    // Timers are no more exact than a millisecond.
    return KINDS[kind].isTransfer && waitMs >= 1 ? waitMs : 0;
  }

  private wakeIn(step: Step, afterMs: number): void {
    const dueMs = step.now.monoMs + afterMs;
    if (this.timer !== undefined && this.timer.dueMs <= dueMs) return;
    this.timer = { id: ++this.timers, dueMs };
    step.effects.push(after(afterMs, { kind: 'pace', id: this.timer.id }));
  }
}

/** Beside requests. Shorter steps would spend most of their time on round trips and commits. */
const WORK_MS_MIN = 1.5;
const WORK_MS_MAX = 40;
/** A step may take a hundredth of the time since the last request, so few requests meet a long one. */
const QUIET_PER_WORK = 100;
/** A saturated node thus gives bulk work about a tenth of its time. */
const STARVED_MS = 15;
/** Handling this many bytes costs about as much as one small row. */
const BYTES_PER_ROW = 2_048;
/** Small enough for one frame. */
const BYTES_MAX = 512 * 1024;
/** A low rate gets small steps, because a response is sent in one burst. */
const BURST_MS = 30;

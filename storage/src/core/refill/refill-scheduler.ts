import { Budget, SLICE_MS } from '../transfer/budget.ts';
import type { ClientActivity } from '../transfer/client-activity.ts';
import { after, type Step } from '../effects.ts';

type Job = (step: Step) => void;

/** The bandwidth of refills, in bytes a second. */
export interface RefillRates {
  /** While the node serves clients. */
  readonly busy: number;
  /** While it serves none. May be infinite. */
  readonly idle: number;
}

/** How much one job may read or send. Requests that arrive meanwhile wait for it. */
export interface JobSize {
  readonly rows: number;
  readonly bytes: number;
}

/**
 * Runs the work of refill clients and servers within a {@link Budget}: at once if budget remains, and
 * otherwise in a later slice. At most one job waits per key, and jobs run in arrival order.
 *
 * While the node serves clients, jobs are small and take a small share of its time. On an idle node they are
 * large, and only the idle rate limits them.
 */
export class RefillScheduler {
  readonly budget: Budget;
  private readonly rates: RefillRates;
  private readonly clients: ClientActivity;
  private readonly waiting = new Map<string, Job>();
  private isDue = false;
  /** Whether the current budget was granted to an idle node. */
  private isIdleBudget = false;

  constructor(rates: RefillRates, clients: ClientActivity) {
    this.budget = new Budget(rates.busy);
    this.rates = rates;
    this.clients = clients;
  }

  jobSize(nowMs: number): JobSize {
    const isIdle = this.clients.isIdle(nowMs);
    const { rows, bytes } = isIdle ? IDLE_JOB : BUSY_JOB;
    return { rows, bytes: Math.min(bytes, (isIdle ? this.rates.idle : this.rates.busy) / JOBS_PER_SECOND) };
  }

  /** Discards the waiting jobs, which belong to an earlier topology. */
  clear(): void {
    this.waiting.clear();
  }

  /** Runs or queues a job, replacing any that waits under the same key. The job must not throw. */
  submit(step: Step, key: string, job: Job): void {
    this.waiting.set(key, job);
    if (this.isIdleBudget && !this.clients.isIdle(step.now.monoMs)) this.budget.revoke();
    this.runJobs(step);
  }

  /** Runs the slice that was scheduled for `dueMs`. */
  runSlice(step: Step, dueMs: number): void {
    const { monoMs } = step.now;
    this.isDue = false;
    this.isIdleBudget = this.clients.isIdle(monoMs);
    if (this.isIdleBudget) this.budget.beginIdle(monoMs, dueMs, this.rates.idle);
    else this.budget.begin(monoMs, dueMs);
    if (this.waiting.size > 0 || this.budget.isSpent) this.runJobs(step);
  }

  private runJobs(step: Step): void {
    for (const [key, job] of this.waiting) {
      if (this.budget.isSpent) break;
      this.waiting.delete(key);
      job(step);
    }
    // Schedule a slice after the last job too: it repays any overdraft, and measures whether requests are
    // waiting.
    if (this.isDue) return;
    this.isDue = true;
    step.effects.push(after(SLICE_MS, { kind: 'refill', dueMs: step.now.monoMs + SLICE_MS }));
  }
}

/** Under a millisecond for the source, and a few for the receiver. */
const BUSY_JOB: JobSize = { rows: 96, bytes: 64 * 1024 };
/** Large enough that round trips and fsyncs cost little, and small enough for one frame. */
const IDLE_JOB: JobSize = { rows: 2_048, bytes: 512 * 1024 };
/** A low rate gets small responses, because a response is sent in one burst. */
const JOBS_PER_SECOND = 32;

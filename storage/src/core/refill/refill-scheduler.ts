import { Budget, SLICE_MS } from '../transfer/budget.ts';
import { after, type Step } from '../effects.ts';

type Job = (step: Step) => void;

/**
 * Runs the work of refill clients and servers within a {@link Budget}: at once if budget remains, and
 * otherwise in a later slice. At most one job waits per node, and jobs run in arrival order.
 */
export class RefillScheduler {
  readonly budget: Budget;
  private readonly waiting = new Map<string, Job>();
  private isDue = false;

  constructor(bytesPerSecond: number) {
    this.budget = new Budget(bytesPerSecond);
  }

  /** Discards the waiting jobs, which belong to an earlier topology. */
  clear(): void {
    this.waiting.clear();
  }

  /** Runs or queues a job, replacing any that waits for the same node. The job must not throw. */
  submit(step: Step, node: string, job: Job): void {
    this.waiting.set(node, job);
    this.runJobs(step);
  }

  /** Runs the slice that was scheduled for `dueMs`. */
  runSlice(step: Step, dueMs: number): void {
    this.isDue = false;
    this.budget.begin(step.now.monoMs, dueMs);
    if (this.waiting.size > 0 || this.budget.isSpent) this.runJobs(step);
  }

  private runJobs(step: Step): void {
    for (const [node, job] of this.waiting) {
      if (this.budget.isSpent) break;
      this.waiting.delete(node);
      job(step);
    }
    // Schedule a slice after the last job too: it repays any overdraft, and measures whether requests are
    // waiting.
    if (this.isDue) return;
    this.isDue = true;
    step.effects.push(after(SLICE_MS, { kind: 'refill', dueMs: step.now.monoMs + SLICE_MS }));
  }
}

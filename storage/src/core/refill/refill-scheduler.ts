import { Budget, STEP_MS } from '../transfer/budget.ts';
import { after, type Step } from '../effects.ts';

type Work = (step: Step) => void;

/**
 * Refills, on the side that asks and on the side that is asked, within a {@link Budget}: at once while there is some of it left, else in
 * one of the next steps. One piece of work waits for each node, first come first served.
 */
export class Steps {
  readonly budget: Budget;
  private readonly waiting = new Map<string, Work>();
  private isDue = false;

  constructor(bytesPerSecond: number) {
    this.budget = new Budget(bytesPerSecond);
  }

  /** What waited was of another topology. */
  clear(): void {
    this.waiting.clear();
  }

  /** What is done must not throw. Whatever else waits for this node is out of date. */
  do(step: Step, node: string, work: Work): void {
    this.waiting.set(node, work);
    this.work(step);
  }

  /** The time of a step has come. */
  step(step: Step, dueMs: number): void {
    this.isDue = false;
    this.budget.begin(step.now.monoMs, dueMs);
    if (this.waiting.size > 0 || this.budget.isSpent) this.work(step);
  }

  private work(step: Step): void {
    for (const [node, work] of this.waiting) {
      if (this.budget.isSpent) break;
      this.waiting.delete(node);
      work(step);
    }
    // After the last piece, too: what it took is made up for, and the next finds out whether requests wait.
    if (this.isDue) return;
    this.isDue = true;
    step.effects.push(after(STEP_MS, { kind: 'refill', dueMs: step.now.monoMs + STEP_MS }));
  }
}

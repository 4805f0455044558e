import type { Step } from '../step.ts';
import type { TaskQueue } from '../watch/task-queue.ts';

/**
 * Reads like an async function, with `yield*` in place of `await`, as the flows of `request/flow.ts` do. These span several
 * keys, so they can also run side by side and sleep. They return their failures.
 */
export type Flow<Result> = Generator<(resume: (value: unknown) => void) => void, Result, unknown>;

/** Waits for the callback that it passes to `start`, which may call it at once. */
export function* callback<T>(start: (done: (value: T) => void) => void): Flow<T> {
  return (yield start) as T;
}

/** Runs flows. Each continues at the end of an event, and never from within the operation for which it has waited. */
export class Flows {
  private readonly step: Step;
  private readonly tasks: TaskQueue;
  private readonly timers = new Map<number, () => void>();

  constructor(step: Step, tasks: TaskQueue) {
    this.step = step;
    this.tasks = tasks;
  }

  get nowMs(): number {
    return this.step.nowMs;
  }

  start<T>(flow: Flow<T>, done?: (result: T) => void): void {
    const advance = (value: unknown): void => {
      const next = flow.next(value);
      if (next.done === true) done?.(next.value);
      else next.value(resume);
    };
    const resume = (value: unknown): void => this.tasks.add({ advance: () => advance(value) });
    resume(undefined);
  }

  /** Runs flows side by side, until all have ended. */
  all<T>(flows: readonly Flow<T>[]): Flow<readonly T[]> {
    return callback((done) => {
      const results: T[] = [];
      let left = flows.length;
      if (left === 0) done(results);
      for (const [i, flow] of flows.entries())
        this.start(flow, (result) => {
          results[i] = result;
          left--;
          if (left === 0) done(results);
        });
    });
  }

  /** Waits for a flow no longer than until `atMs`. A late flow runs on. */
  until<T>(atMs: number, flow: Flow<T>): Flow<T | 'late'> {
    return callback((done) => {
      const timer = this.setTimer(atMs - this.nowMs, () => done('late'));
      this.start(flow, (result) => {
        if (this.timers.delete(timer)) done(result);
      });
    });
  }

  sleep(ms: number): Flow<void> {
    return callback((done) => this.setTimer(ms, done));
  }

  onTimer(id: number): void {
    const fire = this.timers.get(id);
    this.timers.delete(id);
    fire?.();
  }

  private setTimer(afterMs: number, fire: () => void): number {
    const id = this.step.nextId();
    this.timers.set(id, fire);
    this.step.wake(Math.max(0, afterMs), { kind: 'transaction', id });
    return id;
  }
}

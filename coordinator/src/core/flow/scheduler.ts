import type { CoordinatorCycle } from '../cycle.ts';
import { callback, caught, type Failed, type Flow } from './flow.ts';

/** A part of a watch or a lock that has work to do when something has happened to it. */
export interface Task {
  advance(): void;
}

/**
 * Runs flows and tasks at the end of the event that has woken them, in that order. Callbacks then only record what has
 * happened. So nothing runs inside the operation for which it has waited, an operation that fails at once cannot recurse,
 * and a stream gets all that one event brings in one batch.
 */
export class Scheduler {
  private readonly cycle: CoordinatorCycle;
  private due: (() => void)[] = [];
  private readonly dueTasks = new Set<Task>();
  private readonly timers = new Map<number, () => void>();
  private lastTimer = 0;

  constructor(cycle: CoordinatorCycle) {
    this.cycle = cycle;
  }

  /** The coordinator calls this at the end of every event. */
  run(): void {
    if (this.due.length === 0) return;
    for (const work of this.due) work();
    this.due = [];
  }

  /** A task that is woken several times advances once. */
  wake(task: Task): void {
    if (this.dueTasks.has(task)) return;
    this.dueTasks.add(task);
    this.due.push(() => {
      this.dueTasks.delete(task);
      task.advance();
    });
  }

  start<T>(flow: Flow<T>, done: (result: T | Failed) => void): void {
    const running = caught(flow);
    const resume = (result: unknown): void => {
      this.due.push(() => {
        const next = running.next(result);
        if (next.done === true) done(next.value);
        else next.value(resume);
      });
    };
    resume(undefined);
  }

  /** Runs flows side by side until all have ended, as `Promise.allSettled` does. */
  all<T>(flows: readonly Flow<T>[]): Flow<readonly (T | Failed)[]> {
    return callback((done) => {
      const results: (T | Failed)[] = [];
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

  /** Waits for a flow until `atMs`, and then fails with what `late` returns. The flow itself runs on. */
  until<T>(atMs: number, flow: Flow<T>, late: () => Failed): Flow<T> {
    return callback<T>((done) => {
      const timer = this.after(atMs - this.cycle.nowMs, () => done(late()));
      this.start(flow, (result) => {
        if (this.timers.delete(timer)) done(result);
      });
    });
  }

  sleep(ms: number): Flow<void> {
    return callback<void>((done) => this.after(ms, done));
  }

  onTimer(id: number): void {
    const fire = this.timers.get(id);
    this.timers.delete(id);
    fire?.();
  }

  /** Returns the timer's id. */
  after(afterMs: number, fire: () => void): number {
    const id = ++this.lastTimer;
    this.timers.set(id, fire);
    this.cycle.wake(Math.max(0, afterMs), { kind: 'flow', id });
    return id;
  }
}

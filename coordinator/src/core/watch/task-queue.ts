/** A watch's or a lock's part that has work to do when something has happened to it. */
export interface Task {
  advance(): void;
}

/**
 * Defers the work of watches and locks to the end of the event. Callbacks then only record what has happened, so a read that
 * fails at once cannot recurse, and a stream gets all that one event brings in one batch.
 */
export class TaskQueue {
  private readonly due = new Set<Task>();

  add(task: Task): void {
    this.due.add(task);
  }

  run(): void {
    if (this.due.size === 0) return;
    for (const task of this.due) {
      this.due.delete(task);
      task.advance();
    }
  }
}

/** The wait after this many failures in a row. The coordinator's heartbeat tick ends it. */
export function backoffMs(failures: number): number {
  return Math.min(4_000, 50 * 2 ** failures);
}

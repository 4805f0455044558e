import { abortable } from '../transport/abort.ts';

/** Runs the tasks of each key one at a time, in the order of their calls. A key takes memory only while it has tasks. */
export class KeyQueue {
  readonly #tails = new Map<string, Promise<unknown>>();

  /** A task joins the queues of all its keys in one step, so two tasks cannot wait for each other. */
  async run<T>(keys: readonly string[], signal: AbortSignal | undefined, task: () => Promise<T>): Promise<T> {
    const predecessors = Promise.all(new Set(keys.flatMap((key) => this.#tails.get(key) ?? [])));
    const result = abortable(predecessors, signal).then(task);
    // An aborted task ends early, but its successors must still wait for its predecessors.
    const tail: Promise<void> = Promise.allSettled([predecessors, result]).then(() =>
      this.#leave(keys, tail),
    );
    for (const key of keys) this.#tails.set(key, tail);
    return await result;
  }

  isIdle(key: string): boolean {
    return !this.#tails.has(key);
  }

  #leave(keys: readonly string[], tail: Promise<unknown>): void {
    for (const key of keys) if (this.#tails.get(key) === tail) this.#tails.delete(key);
  }
}

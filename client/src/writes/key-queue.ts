import { abortable } from '../transport/abort.ts';

/** The tasks of one key that run or wait. */
interface Line {
  length: number;
  /** Resolves when all of them have ended. */
  all: Promise<void> | undefined;
  /** Resolves when the last one that does not share the key has ended. */
  exclusive: Promise<void> | undefined;
}

/** Runs the tasks of each key in the order of their calls. A key takes memory only while it has tasks. */
export class KeyQueue {
  readonly #lines = new Map<string, Line>();

  /**
   * A task has its keys to itself, except that it overlaps with its neighbours in the queue on the keys that both have
   * `shared`. It joins the queues of all its keys in one step, so two tasks cannot wait for each other.
   */
  async run<T>(
    keys: readonly string[],
    signal: AbortSignal | undefined,
    task: () => Promise<T>,
    shared: readonly string[] = [],
  ): Promise<T> {
    const places = keys.map((key) => ({ key, line: this.#join(key), isShared: shared.includes(key) }));
    const predecessors = Promise.all(
      new Set(places.flatMap(({ line, isShared }) => (isShared ? line.exclusive : line.all) ?? [])),
    );
    const result = abortable(predecessors, signal).then(task);
    // An aborted task ends early, but its successors must still wait for its predecessors.
    const ended = Promise.allSettled([predecessors, result]).then(() => this.#leave(places));
    for (const { line, isShared } of places) {
      line.all = isShared ? (line.all?.then(() => ended) ?? ended) : ended;
      if (!isShared) line.exclusive = ended;
    }
    return await result;
  }

  /** Returns how many tasks of the key run or wait. */
  lengthOf(key: string): number {
    return this.#lines.get(key)?.length ?? 0;
  }

  #join(key: string): Line {
    const line = this.#lines.get(key) ?? { length: 0, all: undefined, exclusive: undefined };
    this.#lines.set(key, line);
    line.length++;
    return line;
  }

  #leave(places: readonly { key: string; line: Line }[]): void {
    for (const { key, line } of places) {
      line.length--;
      if (line.length === 0) this.#lines.delete(key);
    }
  }
}

import { KeyLimit } from '../writes/key-limit.ts';
import { KeyQueue } from '../writes/key-queue.ts';

/** Each write in flight needs its own writer id, and a key keeps the receipts of only 5,120 writers. */
const WRITERS_MAX = 8;
/** Enough for a coordinator to commit large groups. It leaves a quarter of the default connections to other calls. */
const TRANSACTIONS_MAX = 48;

/** Orders a client's writes of each atomic key, and limits how many of them are in flight. */
export class Lanes {
  readonly #queue = new KeyQueue();
  readonly #writers = new KeyLimit(WRITERS_MAX);
  readonly #transactions = new KeyLimit(TRANSACTIONS_MAX);

  /** Runs the task after all earlier tasks of the key, and before all later ones. */
  exclusive<T>(path: string, signal: AbortSignal | undefined, task: () => Promise<T>): Promise<T> {
    return this.#queue.run([path], signal, task);
  }

  /** The same for several keys, whose turn comes together. */
  exclusiveAll<T>(
    paths: readonly string[],
    signal: AbortSignal | undefined,
    task: () => Promise<T>,
  ): Promise<T> {
    return this.#queue.run(paths, signal, task);
  }

  /** Like `exclusive`, except that the task may overlap with other shared ones. */
  shared<T>(path: string, signal: AbortSignal | undefined, task: () => Promise<T>): Promise<T> {
    return this.#queue.run([path], signal, () => this.#writers.run(path, signal, task), [path]);
  }

  /**
   * Runs a transaction that writes `paths`, and may overlap with other tasks on those that are `shared`. It needs a writer
   * id only on the first, its primary. It counts towards the limit of only its busiest key, so while it waits there, later
   * transactions overtake it on its other shared keys.
   */
  transaction<T>(
    paths: readonly string[],
    shared: readonly string[],
    signal: AbortSignal | undefined,
    task: () => Promise<T>,
  ): Promise<T> {
    const [primary] = paths;
    const [busiest] = shared.toSorted((a, b) => this.#queue.lengthOf(b) - this.#queue.lengthOf(a));
    if (primary === undefined || busiest === undefined) return this.exclusiveAll(paths, signal, task);
    const asWriter = (): Promise<T> => this.#writers.run(primary, signal, task);
    return this.#queue.run(paths, signal, () => this.#transactions.run(busiest, signal, asWriter), shared);
  }
}

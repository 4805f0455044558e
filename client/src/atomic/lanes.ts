import { KeyLimit } from '../writes/key-limit.ts';
import { KeyQueue, type Share } from '../writes/key-queue.ts';

/** Each write in flight needs its own writer id, and a key keeps the receipts of only 5,120 writers. */
const WRITERS_MAX = 8;
/** Enough for a coordinator to commit large groups. It leaves a quarter of the default connections to other calls. */
const TRANSACTIONS_MAX = 48;

export interface Increment {
  /** The same for all increments of one counter in a value. */
  readonly field: string;
  readonly by: number;
}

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

  /** Like `exclusive`, except that the task may overlap with other increments. */
  increment<T>(
    path: string,
    increment: Increment,
    signal: AbortSignal | undefined,
    task: () => Promise<T>,
  ): Promise<T> {
    const shared = new Map([[path, shareOf('plain', [increment])]]);
    return this.#queue.run([path], signal, () => this.#writers.run(path, signal, task), shared);
  }

  /**
   * Runs a transaction that writes `paths`, and may overlap with other tasks on those that have only `increments`. It needs a
   * writer id only on the first, its primary. It counts towards the limit of only its busiest key, so while it waits there,
   * later transactions overtake it on its other shared keys.
   */
  transaction<T>(
    paths: readonly string[],
    increments: ReadonlyMap<string, readonly Increment[]>,
    signal: AbortSignal | undefined,
    task: () => Promise<T>,
  ): Promise<T> {
    const [primary] = paths;
    const shared = new Map([...increments].map(([path, all]) => [path, shareOf('transaction', all)]));
    const [busiest] = [...shared.keys()].toSorted(
      (a, b) => this.#queue.lengthOf(b) - this.#queue.lengthOf(a),
    );
    if (primary === undefined || busiest === undefined) return this.exclusiveAll(paths, signal, task);
    const asWriter = (): Promise<T> => this.#writers.run(primary, signal, task);
    return this.#queue.run(paths, signal, () => this.#transactions.run(busiest, signal, asWriter), shared);
  }
}

/**
 * A transaction's increment keeps its order with those that move the same counter in another direction, because a debit
 * must not overtake the credit that covers it. Plain increments overlap with each other in any direction.
 */
function shareOf(call: 'plain' | 'transaction', increments: readonly Increment[]): Share {
  const rivals = call === 'plain' ? ['transaction'] : ['plain', 'transaction'];
  return {
    kinds: increments.map(({ field, by }) => `${call} ${Math.sign(by)} ${field}`),
    follows: increments.flatMap(({ field, by }) => {
      const otherSigns = [-1, 0, 1].filter((sign) => sign !== Math.sign(by));
      return otherSigns.flatMap((sign) => rivals.map((rival) => `${rival} ${sign} ${field}`));
    }),
  };
}

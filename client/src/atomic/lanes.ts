import { CircletError } from '../errors.ts';
import { abortable } from '../transport/abort.ts';
import { KeyLimit } from '../writes/key-limit.ts';
import { KeyQueue, type Share } from '../writes/key-queue.ts';
import type { IncrementOptions } from './types.ts';

/** Each write in flight needs its own writer id, and a key keeps the receipts of only 5,120 writers. */
const WRITERS_MAX = 8;
/** Enough for a coordinator to commit large groups. It leaves a quarter of the default connections to other calls. */
const TRANSACTIONS_MAX = 48;

export interface Increment {
  /** The same for all increments of one counter in a value. */
  readonly field: string;
  readonly by: number;
  /** It has a `min` or a `max`, so earlier increments can decide whether it succeeds. */
  readonly isBounded: boolean;
}

export function incrementOf(
  by: number,
  { path, min, max }: Pick<IncrementOptions, 'path' | 'min' | 'max'>,
): Increment {
  return { field: String(path ?? ''), by, isBounded: (min ?? max) !== undefined };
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
    const send = (): Promise<T> => this.#writers.run(path, signal, task);
    const sendAgainIfEarly = async (overtaken: Promise<unknown> | undefined): Promise<T> => {
      try {
        return await send();
      } catch (error) {
        if (overtaken === undefined || !(error instanceof CircletError) || error.code !== 'out_of_range')
          throw error;
        await abortable(overtaken, signal);
        return await send();
      }
    };
    return this.#queue.run(
      [path],
      signal,
      sendAgainIfEarly,
      new Map([[path, shareOf('plain', [increment])]]),
    );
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
 * An increment with a bound comes after the earlier ones that move its counter in another direction, so that a debit cannot
 * fail for overtaking the credit that covers it. Among plain increments, it waits only if it is refused. A semaphore has
 * bounds both ways, and would otherwise send one request at a time. While a debit waits, later debits do not pass it, or they
 * would take its credit.
 */
function shareOf(call: 'plain' | 'transaction', increments: readonly Increment[]): Share {
  const opposites = increments
    .filter(({ isBounded }) => isBounded)
    .flatMap(({ field, by }) =>
      [-1, 0, 1].filter((sign) => sign !== Math.sign(by)).map((sign) => `${sign} ${field}`),
    );
  const [plain, ofTransactions] = [
    opposites.map((each) => `plain ${each}`),
    opposites.map((each) => `transaction ${each}`),
  ];
  return {
    kinds: increments.map(({ field, by }) => `${call} ${Math.sign(by)} ${field}`),
    whileWaiting: increments.filter(({ isBounded }) => isBounded).map(waitingKindOf),
    follows: [...(call === 'plain' ? [] : plain), ...ofTransactions, ...increments.map(waitingKindOf)],
    overtakes: call === 'plain' ? plain : [],
  };
}

function waitingKindOf({ field, by }: Increment): string {
  return `waiting ${Math.sign(by)} ${field}`;
}

import { abortable } from '../transport/abort.ts';

/** The tasks of one key that run or wait. */
interface Line {
  length: number;
  /** Resolves when all of them have ended. */
  all: Promise<void> | undefined;
  /** Resolves when the last one that does not share the key has ended. */
  exclusive: Promise<void> | undefined;
  /** For each kind that has tasks, resolves when they have ended. */
  readonly kinds: Map<string, Promise<void>>;
}

/** How a task shares a key. */
export interface Share {
  readonly kinds: readonly string[];
  /** It is of these kinds too, until it begins. */
  readonly whileWaiting: readonly string[];
  /** It still waits for the earlier tasks of these kinds. */
  readonly follows: readonly string[];
  /** If it overlaps with earlier tasks of these kinds, it is passed a promise of their end. */
  readonly overtakes: readonly string[];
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
    task: (overtaken: Promise<unknown> | undefined) => Promise<T>,
    shared?: ReadonlyMap<string, Share>,
  ): Promise<T> {
    const places = keys.map((key) => ({ key, line: this.#join(key), share: shared?.get(key) }));
    const predecessors = Promise.all(
      new Set(places.flatMap(({ line, share }) => predecessorsIn(line, share))),
    );
    const overtaken = places.flatMap(
      ({ line, share }) => share?.overtakes.flatMap((kind) => line.kinds.get(kind) ?? []) ?? [],
    );
    const result = abortable(predecessors, signal).then(() =>
      task(overtaken.length > 0 ? Promise.all(overtaken) : undefined),
    );
    // An aborted task ends early, but its successors must still wait for its predecessors.
    const ended = Promise.allSettled([predecessors, result]).then(() => this.#leave(places));
    const begun = predecessors.then(() => undefined);
    for (const { line, share } of places) {
      line.all = share ? (line.all?.then(() => ended) ?? ended) : ended;
      if (!share) line.exclusive = ended;
      for (const kind of share?.kinds ?? []) addToKind(line, kind, ended);
      for (const kind of share?.whileWaiting ?? []) addToKind(line, kind, begun);
    }
    return await result;
  }

  /** Returns how many tasks of the key run or wait. */
  lengthOf(key: string): number {
    return this.#lines.get(key)?.length ?? 0;
  }

  #join(key: string): Line {
    const line = this.#lines.get(key) ?? {
      length: 0,
      all: undefined,
      exclusive: undefined,
      kinds: new Map(),
    };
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

function predecessorsIn(line: Line, share: Share | undefined): Promise<void>[] {
  const earlier = share ? [line.exclusive, ...share.follows.map((kind) => line.kinds.get(kind))] : [line.all];
  return earlier.filter((each) => each !== undefined);
}

function addToKind({ kinds }: Line, kind: string, ended: Promise<void>): void {
  const all: Promise<void> = (kinds.get(kind)?.then(() => ended) ?? ended).finally(() => {
    if (kinds.get(kind) === all) kinds.delete(kind);
  });
  kinds.set(kind, all);
}

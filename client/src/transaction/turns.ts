import { KeyQueue } from '../writes/key-queue.ts';

/**
 * A turn ends by itself after this long. Its call may hang, or wait for a nested call that wants the same turn. Turns
 * only save runs, and the commit's checks keep a call without one safe.
 */
const TURN_MS = 1_000;

export interface Turn {
  readonly paths: readonly string[];
  readonly isOver: boolean;
  end(): void;
}

/** Lets the calls of `transact` in one client take turns on a key. The Python and Go clients have the same rules. */
export class Turns {
  readonly #queue = new KeyQueue();

  isTaken(path: string): boolean {
    return this.#queue.lengthOf(path) > 0;
  }

  /** Waits for all the keys at once, so a caller that holds no other turn cannot deadlock. */
  take(paths: readonly string[], signal: AbortSignal | undefined): Promise<Turn> {
    return new Promise((begin, fail) => {
      const hold = (): Promise<void> =>
        new Promise((leave) => {
          const end = (): void => {
            turn.isOver = true;
            clearTimeout(timer);
            leave();
          };
          const timer = setTimeout(end, TURN_MS);
          const turn = { paths, isOver: false, end };
          begin(turn);
        });
      this.#queue.run(paths, signal, hold).catch(fail);
    });
  }
}

import { onAbort } from './abort.ts';
import { TransportError } from './transport.ts';

/** Admits a waiting request, or fails it with the error. */
type Waiter = (error?: TransportError) => void;

/** Limits the requests in flight to one URL, and so the connections to it. Further requests wait in order. */
export class Pool {
  /** When the URL last responded, by `performance.now()`. */
  respondedAtMs = Number.NEGATIVE_INFINITY;
  readonly #size: number;
  readonly #waiting = new Set<Waiter>();
  #taken = 0;

  constructor(size: number) {
    this.#size = size;
  }

  /** Runs the exchange once a place is free. It then counts for all its `places`, even beyond the pool's size. */
  async run<T>(signal: AbortSignal, timeoutMs: number, exchange: () => Promise<T>, places = 1): Promise<T> {
    if (this.#taken < this.#size) this.#taken += places;
    else await this.#wait(signal, places);
    const sentAtMs = performance.now();
    try {
      if (signal.aborted) throw new TransportError('aborted', false);
      const response = await exchange();
      this.respondedAtMs = performance.now();
      return response;
    } catch (error) {
      // Otherwise a long queue for a URL that is down would fail one poolful for each timeout.
      const isDown =
        error instanceof TransportError &&
        !signal.aborted &&
        this.respondedAtMs < sentAtMs &&
        (!error.sent || performance.now() - sentAtMs > timeoutMs / 2);
      if (isDown)
        for (const waiter of this.#waiting) waiter(new TransportError(error.message, false, error.silentMs));
      throw error;
    } finally {
      this.#taken -= places;
      for (const next of this.#waiting) {
        if (this.#taken >= this.#size) break;
        next();
      }
    }
  }

  #wait(signal: AbortSignal, places: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const waiter: Waiter = (error) => {
        this.#waiting.delete(waiter);
        if (error !== undefined) return reject(error);
        this.#taken += places;
        resolve();
      };
      this.#waiting.add(waiter);
      onAbort(signal, () => waiter(new TransportError('aborted', false)));
    });
  }
}

import { nowMs, timerAt } from './clock.ts';
import type { RawWatchEvent } from './types.ts';

type Events = AsyncGenerator<RawWatchEvent, void, undefined>;

interface Arrival {
  /** Undefined once the watch has ended. */
  readonly event: RawWatchEvent | undefined;
  readonly atMs: number;
}

/** Waits for the next event of a watch in a way that a timer can interrupt without losing that event. */
export class Inbox {
  readonly #events: Events;
  #next: Promise<Arrival> | undefined;
  #isSettled = false;
  #resume: (() => void) | undefined;

  constructor(events: Events) {
    this.#events = events;
  }

  readonly wake = (): void => this.#resume?.();

  /** Returns undefined if `wake` or the time `untilMs` comes first. */
  async take(untilMs: number): Promise<Arrival | undefined> {
    const next = (this.#next ??= this.#request());
    if (!this.#isSettled) {
      const timer = untilMs === Infinity ? undefined : timerAt(untilMs, this.wake);
      await new Promise<void>((resolve) => (this.#resume = resolve));
      clearTimeout(timer);
    }
    if (!this.#isSettled) return undefined;
    this.#next = undefined;
    return await next;
  }

  /** Abort the watch first, or this waits for its next event. */
  async close(): Promise<void> {
    await this.#events.return();
  }

  #request(): Promise<Arrival> {
    this.#isSettled = false;
    const next = this.#events
      .next()
      .then(({ done, value }) => ({ event: done ? undefined : value, atMs: nowMs() }));
    const onSettled = (): void => {
      this.#isSettled = true;
      this.wake();
    };
    next.then(onSettled, onSettled);
    return next;
  }
}

import type { CircletError } from './errors.ts';
import { BATCH_OPERATIONS_MAX } from './limits.ts';
import { type Bounded, within } from './transport/deadline.ts';

/** The error of each key that failed. */
export type Errors = Map<string, CircletError>;

/** Runs a call for many keys in parts, each of which has the whole `deadlineMs`. */
export class Parts<O extends Bounded> {
  readonly #options: O;
  readonly #deadlineMs: number;
  #beganMs = performance.now();

  constructor(options: O) {
    this.#options = { ...options, deadlineMs: undefined };
    this.#deadlineMs = options.deadlineMs ?? Number.POSITIVE_INFINITY;
  }

  /** Runs a step in the time that the present part has left. */
  step<T>(run: (options: O) => Promise<T>): Promise<T> {
    const leftMs = this.#beganMs + this.#deadlineMs - performance.now();
    return within(leftMs, `deadlineMs of ${this.#deadlineMs}`, this.#options, run);
  }

  /** Returns the errors of all parts. The first part shares its time with the steps before it. */
  async each<I>(
    items: readonly I[],
    run: (part: readonly I[], options: O) => Promise<Errors | undefined>,
  ): Promise<Errors> {
    const errors: Errors = new Map();
    for (let start = 0; start < items.length; start += BATCH_OPERATIONS_MAX) {
      const part = items.slice(start, start + BATCH_OPERATIONS_MAX);
      const failed = [...((await this.step((options) => run(part, options))) ?? [])];
      for (const [key, error] of failed) errors.set(key, error);
      // An outage must end the call after one deadline, and not after one for each part.
      const isOutage = failed.length === part.length && failed.every(([, { retryable }]) => retryable);
      if (!isOutage && start + part.length < items.length) this.#beganMs = performance.now();
    }
    return errors;
  }
}

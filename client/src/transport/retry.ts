import { abortable } from './abort.ts';
import { CircletError, invalidParameter } from '../errors.ts';

export interface RetryOptions {
  /** Attempts at one request, including the first: 6 by default. Every URL is tried even if there are more. */
  readonly attempts?: number | undefined;
  /** The longest wait before the first retry, 100 by default. It doubles with each retry. */
  readonly baseDelayMs?: number | undefined;
  /** The limit of that doubling, 2,000 by default. `Retry-After` is added to it. */
  readonly maxDelayMs?: number | undefined;
}

/** The caller gets the error, with `retryAfterMs`, instead of a longer wait. */
const RETRY_AFTER_MS_MAX = 30_000;

export class RetryPolicy {
  readonly attempts: number;
  readonly #baseDelayMs: number;
  readonly #maxDelayMs: number;

  constructor(options: RetryOptions | false = {}) {
    const { attempts = 6, baseDelayMs = 100, maxDelayMs = 2_000 } = options || { attempts: 1 };
    if (!(attempts >= 1)) throw invalidParameter('retry.attempts must be at least 1.');
    this.attempts = attempts;
    this.#baseDelayMs = baseDelayMs;
    this.#maxDelayMs = maxDelayMs;
  }

  /** How long to wait after this many failed attempts. Undefined means to give up. */
  delayMs(failures: number, retryAfterMs = 0): number | undefined {
    if (failures >= this.attempts || retryAfterMs > RETRY_AFTER_MS_MAX) return undefined;
    return retryAfterMs + this.backoffMs(failures);
  }

  /** Without jitter, the clients of an overloaded cluster would retry in step and keep it overloaded. */
  backoffMs(failures: number): number {
    const ceilingMs = Math.min(this.#maxDelayMs, this.#baseDelayMs * 2 ** (failures - 1));
    return (ceilingMs * (1 + Math.random())) / 2;
  }
}

/**
 * Repeats a step while it fails with a retryable error for which `delayMs` returns a wait, and then throws that
 * error. The signal ends a wait, but not the step.
 */
export async function repeat<T>(
  step: () => Promise<T>,
  delayMs: (failures: number, error: CircletError) => number | undefined,
  signal: AbortSignal | undefined,
  isRetryable = (error: CircletError): boolean => error.retryable,
): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await step();
    } catch (error) {
      const waitMs =
        error instanceof CircletError && isRetryable(error) ? delayMs(failures, error) : undefined;
      if (waitMs === undefined) throw error;
      await pause(waitMs, signal);
    }
  }
}

export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    await abortable(new Promise((resolve) => (timer = setTimeout(resolve, ms))), signal);
  } finally {
    clearTimeout(timer);
  }
}

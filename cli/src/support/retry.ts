import { CircletError } from '@circlet/client/index.ts';

/**
 * Retries with full-jitter exponential backoff: the n-th wait is uniform from 0 to base * 2^n, up to a cap.
 * Without jitter, the clients of an overloaded cluster would retry in step and keep it overloaded.
 */
export interface RetryClock {
  now(): number;
  /** Throws Interrupted when the signal fires first. */
  sleep(ms: number, signal: AbortSignal): Promise<void>;
  /** Returns a number in [0, 1). */
  random(): number;
}

export interface RetryOptions {
  /** How long after the first attempt a new one may still begin. */
  readonly forMs: number;
  readonly clock: RetryClock;
  readonly signal: AbortSignal;
  readonly onRetry?: (error: CircletError, waitMs: number) => void;
}

/** The user interrupted the command during a wait. */
export class Interrupted extends Error {
  override name = 'Interrupted';

  constructor() {
    super('interrupted');
  }
}

const WAIT_MS_FIRST = 50;
/** Longer waits would not relieve the cluster further, and would leave a recovered one idle. */
const WAIT_MS_MAX = 5_000;

/** Repeats the attempt while it fails with a retryable error and time remains. Then throws the last error. */
export async function retry<T>(attempt: () => Promise<T>, options: RetryOptions): Promise<T> {
  const { forMs, clock, signal, onRetry } = options;
  const endsMs = clock.now() + forMs;
  for (let failures = 0; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof CircletError) || !error.retryable) throw error;
      const waitMs = waitBefore(failures, error.retryAfterMs, clock.random());
      if (clock.now() + waitMs >= endsMs) throw error;
      onRetry?.(error, waitMs);
      await clock.sleep(waitMs, signal);
    }
  }
}

/**
 * Returns the next wait: Retry-After plus jitter, so that clients given the same Retry-After do not return
 * together.
 */
export function waitBefore(failures: number, retryAfterMs: number | undefined, random: number): number {
  const jitterMs = random * Math.min(WAIT_MS_MAX, WAIT_MS_FIRST * 2 ** failures);
  return (retryAfterMs ?? 0) + jitterMs;
}

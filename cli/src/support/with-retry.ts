import { isTransient, pauseMsAfter } from '@circlet/client/final-refusal.ts';
import { CircletError } from '@circlet/client/index.ts';
import { repeat, RetryPolicy } from '@circlet/client/transport/retry.ts';
import { reasonOf } from '../output/failure.ts';
import { sayWarning } from '../output/terminal.ts';

/** Longer waits would not relieve the cluster further, and would leave a recovered one idle. */
const BACKOFF = new RetryPolicy({ baseDelayMs: 32, maxDelayMs: 3_200 });

/** In milliseconds. It may depend on the last error. */
type RetryTime = number | ((error: CircletError) => number);

export interface RetryHooks {
  /** Ends a wait with an error that {@link isInterruption} recognises. Without it, Ctrl-C ends the process. */
  readonly signal?: AbortSignal | undefined;
  readonly onRetry?: (error: CircletError) => void;
  /** A coordinator has responded before, so the URL is right, and any response of a proxy is retried too. */
  readonly isUnderWay?: boolean;
}

/** Retries as `--retry-for` does: a new attempt may begin until `forMs` after the first, however many there were. */
export async function withRetry<T>(
  attempt: () => Promise<T>,
  forMs: RetryTime,
  hooks: RetryHooks = {},
): Promise<T> {
  return await repeat(
    attempt,
    retryDelays(forMs, hooks),
    hooks.signal,
    hooks.isUnderWay ? isTransient : undefined,
  );
}

/** Starts the time of `--retry-for`. The result gives the wait before the next attempt, or undefined if none may begin. */
export function retryDelays(
  forMs: RetryTime,
  { onRetry, isUnderWay }: RetryHooks = {},
): (failures: number, error: CircletError) => number | undefined {
  const beganMs = performance.now();
  return (failures, error) => {
    const waitMs =
      (isUnderWay ? pauseMsAfter(error) : (error.retryAfterMs ?? 0)) + BACKOFF.backoffMs(failures);
    const endsMs = beganMs + (typeof forMs === 'number' ? forMs : forMs(error));
    if (performance.now() + waitMs >= endsMs) return undefined;
    onRetry?.(error);
    return waitMs;
  };
}

/** A coordinator restarts within this time, which deserves no warning. */
const QUIET_MS = 5_000;

/** Polls work that goes on in the cluster. It outlasts any outage, and says once that it is waiting. */
export async function pollThroughOutage<T>(poll: () => Promise<T>): Promise<T> {
  let warnsAtMs = performance.now() + QUIET_MS;
  const onRetry = (error: CircletError): void => {
    if (performance.now() < warnsAtMs) return;
    sayWarning(`reconnecting: ${reasonOf(error)}.`);
    warnsAtMs = Number.POSITIVE_INFINITY;
  };
  return await withRetry(poll, Number.POSITIVE_INFINITY, { onRetry, isUnderWay: true });
}

/** No request of the CLI has a signal, so only an interrupted wait has this code. */
export function isInterruption(error: unknown): boolean {
  return error instanceof CircletError && error.code === 'aborted';
}

import { CircletError } from '@circlet/client/index.ts';
import { repeat, RetryPolicy } from '@circlet/client/transport/retry.ts';

/** Longer waits would not relieve the cluster further, and would leave a recovered one idle. */
const BACKOFF = new RetryPolicy({ baseDelayMs: 32, maxDelayMs: 3_200 });

export interface RetryHooks {
  /** Ends a wait with an error that {@link isInterruption} recognises. Without it, Ctrl-C ends the process. */
  readonly signal?: AbortSignal | undefined;
  readonly onRetry?: (error: CircletError) => void;
}

/** Retries as `--retry-for` does: a new attempt may begin until `forMs` after the first, however many there were. */
export async function withRetry<T>(
  attempt: () => Promise<T>,
  forMs: number,
  { signal, onRetry }: RetryHooks = {},
): Promise<T> {
  const endsMs = performance.now() + forMs;
  const delayMs = (failures: number, error: CircletError): number | undefined => {
    const waitMs = (error.retryAfterMs ?? 0) + BACKOFF.backoffMs(failures);
    if (performance.now() + waitMs >= endsMs) return undefined;
    onRetry?.(error);
    return waitMs;
  };
  return await repeat(attempt, delayMs, signal);
}

/** No request of the CLI has a signal, so only an interrupted wait has this code. */
export function isInterruption(error: unknown): boolean {
  return error instanceof CircletError && error.code === 'aborted';
}

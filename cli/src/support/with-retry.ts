import { retry } from './retry.ts';
import { systemClock } from './system-clock.ts';

const NEVER = new AbortController().signal;

/**
 * Retries a single call for the `--retry-for` period. It needs no abort signal, because Ctrl-C ends the
 * process.
 */
export async function withRetry<T>(attempt: () => Promise<T>, forMs: number): Promise<T> {
  return await retry(attempt, { forMs, clock: systemClock, signal: NEVER });
}

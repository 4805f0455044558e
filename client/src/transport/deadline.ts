import { CircletError } from '../errors.ts';
import type { RequestOptions } from '../types.ts';
import { onAbort } from './abort.ts';

export interface Bounded extends RequestOptions {
  /** When the signal fires at the latest, by `performance.now()`. Retries use it to divide the time that is left. */
  readonly endsAtMs?: number | undefined;
}

/** The longest delay that timers take. */
export const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Runs a call with its `deadlineMs` turned into a signal. Whatever the call waits for obeys that signal, so one
 * deadline covers its turn, its requests and the pauses between them.
 */
export function withDeadline<O extends Bounded, T>(options: O, call: (options: O) => Promise<T>): Promise<T> {
  const { deadlineMs } = options;
  if (deadlineMs === undefined) return call(options);
  return within(deadlineMs, `deadlineMs of ${deadlineMs}`, { ...options, deadlineMs: undefined }, call);
}

/** The same for any limit, which `name` describes in the error. A limit that the options already have still applies. */
export async function within<O extends Bounded, T>(
  limitMs: number,
  name: string,
  options: O,
  call: (options: O) => Promise<T>,
): Promise<T> {
  if (limitMs > TIMER_MS_MAX) return await call(options);
  const controller = new AbortController();
  const onTimeout = (): void =>
    controller.abort(
      new CircletError(`The call did not end within its ${name}.`, {
        code: 'deadline_exceeded',
        retryable: true,
      }),
    );
  const timer = setTimeout(onTimeout, limitMs);
  if (limitMs <= 0) onTimeout();
  const unsubscribe = onAbort(options.signal, () => controller.abort(options.signal?.reason));
  const endsAtMs = Math.min(options.endsAtMs ?? Number.POSITIVE_INFINITY, performance.now() + limitMs);
  try {
    return await call({ ...options, signal: controller.signal, endsAtMs });
  } finally {
    clearTimeout(timer);
    unsubscribe();
  }
}

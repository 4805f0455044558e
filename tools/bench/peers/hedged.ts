import { setTimeout } from 'node:timers/promises';

const ATTEMPTS_MAX = 12;

/**
 * Calls `attempt` with 0, 1, 2 and so on until one call succeeds. The next begins as soon as the last has failed, or
 * has taken `hedgeDelayMs`. Earlier calls go on meanwhile, and may still be the first to succeed.
 */
export async function hedged(hedgeDelayMs: number, attempt: (n: number) => Promise<unknown>): Promise<void> {
  const attempts: Promise<unknown>[] = [];
  for (let n = 0; n < ATTEMPTS_MAX; n++) {
    const last = attempt(n);
    attempts.push(last);
    const hasSucceeded = await Promise.race([
      Promise.any(attempts).then(
        () => true,
        () => false,
      ),
      last.then(
        () => true,
        () => false,
      ),
      setTimeout(hedgeDelayMs, false, { ref: false }),
    ]);
    if (hasSucceeded) return;
  }
  await Promise.any(attempts);
}

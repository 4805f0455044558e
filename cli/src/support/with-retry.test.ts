import { CircletError } from '@circlet/client/index.ts';
import { beforeEach, expect, test, vi } from 'vitest';
import { useVirtualTime } from '../../testing/virtual-time.ts';
import { isInterruption, withRetry } from './with-retry.ts';

useVirtualTime();
beforeEach(() => void vi.spyOn(Math, 'random').mockReturnValue(1));

const busy = (retryAfterMs?: number) =>
  new CircletError('busy', { code: 'overloaded', retryable: true, retryAfterMs });

/** Retries an attempt that always fails with the error, and returns when each attempt began. */
async function attemptsAt(error: Error, forMs: number): Promise<number[]> {
  const beganMs = performance.now();
  const times: number[] = [];
  const attempt = async () => {
    times.push(performance.now() - beganMs);
    throw error;
  };
  await expect(withRetry(attempt, forMs)).rejects.toBe(error);
  return times;
}

test('the waits of a retry double up to a cap, and no attempt begins after the period', async () => {
  expect(await attemptsAt(busy(), 11_000)).toEqual([0, 32, 96, 224, 480, 992, 2_016, 4_064, 7_264, 10_464]);
  expect(await attemptsAt(busy(), 0)).toEqual([0]);
});

test('a retry waits for any Retry-After that ends within its period', async () => {
  expect(await attemptsAt(busy(60_000), 120_000)).toEqual([0, 60_032]);
});

test('an error that is not retryable is not retried', async () => {
  for (const error of [new CircletError('html', { code: 'unexpected_response' }), new Error('bug')])
    expect(await attemptsAt(error, 60_000)).toEqual([0]);
});

test('a retry stops waiting when the user interrupts', async () => {
  const stop = new AbortController();
  const hooks = { signal: stop.signal, onRetry: () => stop.abort() };
  await expect(withRetry(() => Promise.reject(busy()), 60_000, hooks)).rejects.toSatisfy(isInterruption);
});

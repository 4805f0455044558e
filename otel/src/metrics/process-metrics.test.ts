import { expect, it } from 'vitest';
import { ProcessMetrics } from './process-metrics.ts';

it('an event loop stall shows in the metrics after the first scrape', async () => {
  const metrics = new ProcessMetrics();
  const longest = () => metrics.read().find(({ attributes }) => attributes?.['quantile'] === '1')?.value;
  expect(longest()).toBe(0);
  const stalls = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60), 100);
  try {
    await expect.poll(longest, { interval: 300, timeout: 10_000 }).toBeGreaterThan(0.035);
  } finally {
    clearInterval(stalls);
  }
});

import { expect, it } from 'vitest';
import { ProcessReadings } from './process-metrics.ts';

it('a stall of the event loop is seen by whoever has looked before', async () => {
  const readings = new ProcessReadings();
  const longest = () => readings.read().find(({ attributes }) => attributes?.['quantile'] === '1')?.value;
  expect(longest()).toBe(0);
  const stalls = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60), 100);
  try {
    await expect.poll(longest, { interval: 300, timeout: 10_000 }).toBeGreaterThan(0.035);
  } finally {
    clearInterval(stalls);
  }
});

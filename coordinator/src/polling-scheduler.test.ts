import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { PollingScheduler } from './polling-scheduler.ts';

/** Counts the iterations of the event loop, each with one poll, until the scheduler has called back. */
async function iterationsUntil(method: 'defer' | 'afterPoll', pauseMsAt: (iteration: number) => number) {
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const run = vi.fn<() => void>();
  new PollingScheduler()[method](run);
  let iterations = 0;
  while (run.mock.calls.length === 0 && iterations < 20) {
    nowMs += pauseMsAt(iterations++);
    await nextIteration();
  }
  return iterations;
}

it.each([
  ['defer', 1],
  ['afterPoll', 2],
] as const)('%s takes %i iterations, and one more after a freeze', async (method, usual) => {
  expect(await iterationsUntil(method, () => 0)).toBe(usual);
  expect(await iterationsUntil(method, (at) => (at === usual - 1 ? 500 : 0))).toBe(usual + 1);
});

it('a process whose every iteration is slow still delivers its writes', async () => {
  expect(await iterationsUntil('afterPoll', () => 500)).toBe(4);
});

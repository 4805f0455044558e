import { expect, it } from 'vitest';
import { JobProgress } from './progress.ts';

/** Returns the report after one sample a minute. */
function reportAfter(...shares: readonly (number | undefined)[]) {
  const progress = new JobProgress();
  for (const [minute, done] of shares.entries()) progress.record('scrub', done, minute * 60_000);
  return progress.report;
}

it('the time left of a job follows from its pace since it last began', () => {
  expect(reportAfter(0.8, 0.9, 0.1, 0.2)).toEqual([{ name: 'scrub', done: 2_000, leftMs: 480_000 }]);
});

it('a job that has stood still for four times its usual pause has no time left to report', () => {
  const stalled = Array.from({ length: 5 }, () => 0.5);
  expect(reportAfter(0, 0.5, 0.5)).toMatchObject([{ leftMs: 120_000 }]);
  expect(reportAfter(0, ...stalled)).toEqual([{ name: 'scrub', done: 5_000, leftMs: undefined }]);
});

it('a job that has just begun or has ended is not reported', () => {
  expect(reportAfter(0)).toEqual([]);
  expect(reportAfter(0, 0.5, undefined)).toEqual([]);
});

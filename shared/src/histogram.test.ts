import { expect, it } from 'vitest';
import { Histogram } from './histogram.ts';

it('a histogram counts each value in the first bucket that holds it, or in the overflow bucket', () => {
  const histogram = new Histogram([1, 2, 5]);
  for (const value of [0, 1, 1.5, 5, 5.1, 1000]) histogram.add(value);
  expect([histogram.counts, histogram.count, histogram.sum]).toEqual([[2, 1, 1, 2], 6, 1012.6]);
});

import { expect, it } from 'vitest';
import { Histogram } from './histogram.ts';

it('a histogram counts each value in the first bucket that holds it, or in the overflow bucket', () => {
  const histogram = new Histogram([1, 2, 5]);
  for (const value of [0, 1, 1.5, 5, 5.1, 1000]) histogram.add(value);
  expect(histogram.counts).toEqual([2, 1, 1, 2]);
  expect(histogram.count).toBe(6);
  expect(histogram.sum).toBe(1012.6);
});

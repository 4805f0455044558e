import { expect, it } from 'vitest';
import { JOBS } from '../jobs.ts';
import { BUDGET } from './budget.ts';
import { SliceCost } from './slice-cost.ts';

/** Returns the sizes of slices that merge hints, if a row takes 0.05 ms and every third slice meets a checkpoint. */
function sizes(workMs: number, checkpointMs: number): readonly number[] {
  const cost = new SliceCost(JOBS.hint_merge);
  return Array.from({ length: 300 }, (_, i) => {
    const rows = cost.nextRows(workMs, Number.POSITIVE_INFINITY);
    cost.record(rows, rows, 0.05 * rows + (i % 3 === 0 ? checkpointMs : 0));
    return rows;
  }).toSorted((a, b) => a - b);
}

it('checkpoints do not shrink the slices of hints to a few rows', () => {
  expect(sizes(BUDGET.sliceMs.restoring, 20)[150]).toBeGreaterThan(20);
});

it('a node that has had no request yet merges hints in short slices', () => {
  expect(sizes(BUDGET.sliceMs.max, 0).at(-1)).toBeLessThan(100);
});

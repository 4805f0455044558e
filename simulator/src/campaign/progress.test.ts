import { expect, it } from 'vitest';
import { type ProgressState, progressLine } from './progress.ts';

const state: ProgressState = {
  seeds: 50,
  total: 200,
  maxMs: undefined,
  elapsedMs: 100_000,
  virtualMs: 9 * 3_600_000,
  cpuMs: 180_000,
  operations: 123_456,
  faults: 789,
  failing: 1,
};

it('the progress line shows the counts, the rates and the remaining time', () => {
  expect(progressLine(state)).toBe(
    '50/200 seeds · 5 min 0 s left · 1 failing · 9.00 h simulated · 123 456 operations · 789 faults · ' +
      '0.50 seeds/s · 3.00 h/CPU-min',
  );
});

it('the remaining time follows the time limit when that ends the campaign first', () => {
  expect(progressLine({ ...state, total: undefined, maxMs: 130_000 })).toMatch(/^50 seeds · 30 s left · /);
  expect(progressLine({ ...state, maxMs: 130_000 })).toMatch(/^50\/200 seeds · 30 s left · /);
});

it('the progress line has no estimate before the first seed', () => {
  expect(progressLine({ ...state, seeds: 0, cpuMs: 0, virtualMs: 0 })).toMatch(
    /^0\/200 seeds · 1 failing · 0 h/,
  );
});

import { expect, it } from 'vitest';
import { Pace } from './pace.ts';

function restsAfter(loadsMs: readonly number[]): number[] {
  const pace = new Pace();
  return loadsMs.map((ms) => pace.restAfter(ms));
}

it('a view whose loads stay slow rests ten times as long as they take, until one is fast', () => {
  expect(restsAfter([2_000, 2_000, 2_000, 5])).toEqual([0, 20_000, 20_000, 50]);
});

it('one stalled load does not delay the next', () => {
  expect(restsAfter([5, 5, 9_000, 5])).toEqual([0, 50, 50, 50]);
});

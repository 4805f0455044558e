import { expect, it } from 'vitest';
import { Budget } from './budget.ts';

/** Takes one unit at a time for as long as it fits, and returns how many. */
function fill(budget: Budget, caller: string, bucketOf: (n: number) => string) {
  let n = 0;
  for (; budget.fits({ caller, bucket: bucketOf(n) }, 1); n++) budget.add({ caller, bucket: bucketOf(n) }, 1);
  return n;
}

it('a tenant that is alone gets the whole limit, and another then gets a sixteenth', () => {
  const budget = new Budget(160);
  expect(fill(budget, 'app', () => 'busy')).toBe(160);
  expect(fill(budget, 'app', () => 'quiet')).toBe(10);
  expect(budget.heaviest).toEqual({ caller: 'app', bucket: 'busy' });
});

it('a caller that invents bucket names leaves a reserve for other callers', () => {
  const budget = new Budget(160);
  expect(fill(budget, 'busy', String)).toBe(180);
  expect(['a', 'b', 'c'].map((caller) => fill(budget, caller, () => 'b'))).toEqual([10, 10, 0]);
});

it('100,000 buckets leave nothing in a budget', () => {
  const budget = new Budget(160);
  for (let n = 0; n < 100_000; n++) {
    const tenant = { caller: 'app', bucket: `${n}` };
    budget.add(tenant, 1);
    budget.add(tenant, -1);
  }
  expect(budget).toEqual(new Budget(160));
});

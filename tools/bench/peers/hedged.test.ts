import { expect, it } from 'vitest';
import { hedged } from './hedged.ts';

const hangs = () => new Promise(() => undefined);
const fails = () => Promise.reject(new Error('refused'));
const succeeds = () => Promise.resolve();

it.each([
  { first: 'hangs', member: hangs, hedgeDelayMs: 1 },
  { first: 'refuses it', member: fails, hedgeDelayMs: 3_600_000 },
])('a write goes to the next member, and to no further one, if the first $first', async (test) => {
  const tried: number[] = [];
  await hedged(test.hedgeDelayMs, (n) => {
    tried.push(n);
    return n === 0 ? test.member() : succeeds();
  });
  expect(tried).toEqual([0, 1]);
});

it('a write that every member refuses fails with their errors', async () => {
  await expect(hedged(1, fails)).rejects.toBeInstanceOf(AggregateError);
});

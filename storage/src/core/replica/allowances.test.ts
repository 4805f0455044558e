import { expect, it } from 'vitest';
import { Allowances } from './allowances.ts';

it('an allowance for one read applies only to that read of that coordinator', () => {
  const allowances = new Allowances();
  allowances.add('p', { readId: undefined, bytes: 10 });
  allowances.add('p', { readId: 7, bytes: 500 });
  expect(allowances.bytesFor('p', 7)).toBe(500);
  expect(allowances.bytesFor('p', 8)).toBe(10);
  expect(allowances.bytesFor('q', 7)).toBeUndefined();
});

it('the allowances of ended coordinators are evicted, and one that is renewed is kept', () => {
  const allowances = new Allowances();
  for (let n = 0; n < 2_000; n++) {
    allowances.add(`ended ${n}`, { readId: undefined, bytes: 10 });
    if (n % 500 === 0) allowances.add('running', { readId: undefined, bytes: 20 });
  }
  expect(allowances.bytesFor('ended 0', 1)).toBeUndefined();
  expect(allowances.bytesFor('running', 1)).toBe(20);
});

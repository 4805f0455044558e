import { describe, expect, it } from 'vitest';
import { HedgeBudget } from './hedge-budget.ts';

const spendAll = (hedges: HedgeBudget) => {
  let n = 0;
  while (hedges.spend()) n++;
  return n;
};

describe('the hedge budget', () => {
  it('the hedge budget allows a burst, and then one hedge per ten reads', () => {
    const hedges = new HedgeBudget();
    expect(spendAll(hedges)).toBe(16);
    for (let i = 0; i < 101; i++) hedges.earn();
    expect(spendAll(hedges)).toBe(10);
  });

  it('the hedge budget saves up no more than one burst', () => {
    const hedges = new HedgeBudget();
    for (let i = 0; i < 10_000; i++) hedges.earn();
    expect(spendAll(hedges)).toBe(16);
  });
});

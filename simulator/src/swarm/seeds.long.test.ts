import { describe, expect, it } from 'vitest';
import { drawPlan } from './draw-plan.ts';
import { runPlan } from './run-plan.ts';

const BATCH = 25;
const SEEDS = 200;

describe('the first 200 seeds', () => {
  for (let first = 1; first <= SEEDS; first += BATCH) {
    it(`seeds ${first} to ${first + BATCH - 1} violate no invariant`, { timeout: 240_000 }, () => {
      for (let seed = first; seed < first + BATCH; seed++) {
        // A run with no successful operation, or with no fault, is a violation too.
        const { violations } = runPlan(drawPlan(seed));
        expect(violations, `npm run sim -- --seed ${seed}`).toEqual([]);
      }
    });
  }
});

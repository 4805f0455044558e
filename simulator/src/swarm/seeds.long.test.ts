import { describe, expect, it } from 'vitest';
import { drawPlan } from './draw-plan.ts';
import { runPlan } from './run-plan.ts';

const BATCH = 25;
const SEEDS = 200;

describe('whatever happens, no acknowledged write is lost, none comes back, and siblings are exact', () => {
  for (let first = 1; first <= SEEDS; first += BATCH) {
    it(`with seeds ${first} to ${first + BATCH - 1}`, { timeout: 240_000 }, () => {
      for (let seed = first; seed < first + BATCH; seed++) {
        // A run in which nothing succeeded, or nothing went wrong, is a violation too.
        const { violations } = runPlan(drawPlan(seed));
        expect(violations, `npm run sim -- --seed ${seed}`).toEqual([]);
      }
    });
  }
});

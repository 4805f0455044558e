import { expect, it } from 'vitest';
import { cases } from '../../testing/cases.ts';
import { explore, MISTAKES, type Mistake } from '../../testing/resize-model.ts';

const pairsUpTo = (most: number) => {
  const counts = Array.from({ length: most }, (_, i) => i + 1);
  return counts.flatMap((from) => counts.filter((to) => to !== from).map((to) => [from, to] as const));
};

// @rule 38
it.each(pairsUpTo(5).filter(([from, to]) => from * to <= cases(15)))(
  'no schedule hides an acknowledged write while N goes from %i to %i',
  (from, to) => {
    const { states, violation } = explore(from, to);
    expect(violation).toBeUndefined();
    expect(states).toBeGreaterThan(50);
  },
  // The largest model takes about a minute of CPU.
  600_000,
);

const BROKEN_BY: Record<Mistake, readonly [number, number]> = {
  'old quorum only': [1, 3],
  'new quorum only': [1, 3],
  'no fetch on growing': [1, 3],
  'no fetch on shrinking': [3, 1],
  'one source on shrinking': [5, 1],
  'no wait for members': [1, 3],
  'quorum not recomputed': [1, 3],
  'quick read in the wave': [1, 3],
};

it.each(MISTAKES)('the model of a change of N finds the mistake "%s"', (mistake) => {
  expect(explore(...BROKEN_BY[mistake], mistake).violation).toBeDefined();
});

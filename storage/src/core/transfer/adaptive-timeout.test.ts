import { expect, it } from 'vitest';
import { Patience } from './adaptive-timeout.ts';

it('a late answer makes it longer, once for all its pages, and one that never comes does not', () => {
  const patience = new Patience(1_000, 3_000);
  patience.gaveUp(7);
  expect(patience.ms).toBe(1_000);
  for (const question of [6, 7, 7, 7]) patience.late(question);
  expect(patience.ms).toBe(2_000);
  patience.gaveUp(8);
  patience.late(8);
  expect(patience.ms).toBe(3_000);
  patience.answered();
  patience.late(8);
  expect(patience.ms).toBe(2_250);
});

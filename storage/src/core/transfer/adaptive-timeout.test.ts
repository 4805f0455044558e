import { expect, it } from 'vitest';
import { AdaptiveTimeout } from './adaptive-timeout.ts';

it('a late answer makes it longer, once for all its pages, and one that never comes does not', () => {
  const patience = new AdaptiveTimeout(1_000, 3_000);
  patience.onTimeout(7);
  expect(patience.ms).toBe(1_000);
  for (const question of [6, 7, 7, 7]) patience.onLateResponse(question);
  expect(patience.ms).toBe(2_000);
  patience.onTimeout(8);
  patience.onLateResponse(8);
  expect(patience.ms).toBe(3_000);
  patience.onResponse();
  patience.onLateResponse(8);
  expect(patience.ms).toBe(2_250);
});

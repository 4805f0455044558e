import { expect, it } from 'vitest';
import { highestRate } from './highest-rate.ts';

it.each([
  { short: 2_000, full: 2_000, found: 1_800 },
  { short: 20_000, full: 20_000, found: 19_200 },
  { short: 2_000, full: 1_400, found: 1_350 },
  { short: 2_000, full: 700, found: 600 },
  { short: 400, full: 400, found: 375 },
  { short: 2_000, full: 0, found: 0 },
])('the rate search finds $found for a store that holds $short briefly and $full for long', async (store) => {
  const first = { rate: 600, held: store.full >= 600 };
  expect(await highestRate(first, async (rate, trial) => rate <= store[trial])).toBe(store.found);
});

import { randomInt } from 'node:crypto';

/**
 * How many cases a randomised test tries. `npm test` tries a fifth of them, and the same ones every time.
 * `npm run test:long` sets TEST_ALL_CASES, and tries all, again the same ones.
 */
export const TRIES_ALL: boolean = process.env['TEST_ALL_CASES'] !== undefined;

/** Only `npm run verify` draws new seeds, so that elsewhere only a change can make a test fail. */
export const DRAWS_SEEDS: boolean = process.env['TEST_NEW_SEEDS'] !== undefined;

/** Returns this seed, or a random one in `npm run verify`. */
export function seedOrNew(seed: number): number {
  return DRAWS_SEEDS ? randomInt(1_000, 1_000_000_000) : seed;
}

/** Scales a number of cases, or a bound that grows with it. */
export function cases(all: number): number {
  return TRIES_ALL ? all : Math.ceil(all / 5);
}

/** Returns the seeds from 1 on, for a test that loops over them. */
export function seeds(all: number): readonly number[] {
  return Array.from({ length: cases(all) }, (_, i) => i + 1);
}

/** For a test whose seeds take seconds each: returns further ones if all cases are tried, and otherwise none. */
export function furtherSeeds(count: number): readonly number[] {
  return Array.from({ length: TRIES_ALL ? count : 0 }, (_, i) => seedOrNew(1_000 + i));
}

/** Returns the parameters for `fc.assert`. */
export function runs(all: number): { readonly numRuns: number } {
  return { numRuns: cases(all) };
}

import * as fc from 'fast-check';
import { must } from '../src/assert.ts';

/** Returns one value of an arbitrary, and the same one for the same seed. */
export async function sampleOf<T>(arbitrary: fc.Arbitrary<T>, seed: number): Promise<T> {
  const [sample] = await fc.sample(arbitrary, { numRuns: 1, seed });
  return must(sample, 'a sample');
}

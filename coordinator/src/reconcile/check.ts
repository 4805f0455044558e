import { Prng } from '@circlet/shared/prng.ts';
import { casesOf, distinct, longCasesOf } from './cases.ts';
import type { Merge, Samples } from './contract.ts';
import { type StoredValue, storedSample } from './stored.ts';
import { MergeViolation, Trial } from './trial.ts';

/** The result for a module that passed the check, with how much was tested. */
export interface Accepted {
  readonly merges: number;
  /** Groups of one to three values on which the laws were tested. */
  readonly cases: number;
  /** The cases that contain a generated value, and how many of those were skipped because merge threw. */
  readonly generated: number;
  readonly skipped: number;
  /**
   * A counter-example, if merge fails once the samples' integers are long. The module is accepted, because its bucket may
   * have no such numbers.
   */
  readonly longNumbers?: string;
}

/** The result for a module that failed the check, with a few lines of explanation. */
export interface FailedCheck {
  readonly refused: string;
}

/** Any value would do. A fixed seed gives every coordinator and every developer the same result. */
const SEED = 1;

/** A generated value may be one that no client would store, and only merge can recognise that. */
const GENERATED_ADVICE =
  'One of these values was generated from parts of the samples. If no client would store it, make merge throw on it.';

/** Tests the merge laws on the samples and on values generated from them. */
export function check(merge: Merge, samples: Samples): Accepted | FailedCheck {
  try {
    return tryAll(merge, samples);
  } catch (error) {
    if (error instanceof MergeViolation) return { refused: error.message };
    throw error;
  }
}

function tryAll(merge: Merge, samples: Samples): Accepted | FailedCheck {
  const given = distinct(samples.map(storedSample));
  if (given.length < 2) return { refused: 'samples are all the same: they cannot show how merge behaves.' };
  const trial = new Trial(merge);
  const firstResults = new Map(given.map((value) => [value, trial.result(['a'], [value])]));
  if (distinct([...firstResults.values()]).length === 1)
    return {
      refused: 'merge returns the same result for every single sample, so stored data would be lost.',
    };

  const cases = casesOf(samples, new Prng(SEED).next);
  let skipped = 0;
  for (const { values, isGenerated } of cases) {
    try {
      trial.expectLaws(values);
    } catch (error) {
      if (!isGenerated || !(error instanceof MergeViolation)) throw error;
      if (error.kind === 'law') throw new MergeViolation('law', `${error.message}\n${GENERATED_ADVICE}`);
      skipped++;
    }
  }
  // Repeat the first merges. A result that depends on a clock or on hidden state has changed by now.
  for (const [value, before] of firstResults) trial.expectSameResult(['a'], [value], before);
  const generated = cases.filter(({ isGenerated }) => isGenerated).length;
  return { merges: trial.merges, cases: cases.length, generated, skipped, ...tryLongNumbers(merge, given) };
}

function tryLongNumbers(merge: Merge, samples: readonly StoredValue[]): Pick<Accepted, 'longNumbers'> {
  const trial = new Trial(merge);
  try {
    for (const values of longCasesOf(samples)) trial.expectLaws(values);
    return {};
  } catch (error) {
    if (error instanceof MergeViolation) return { longNumbers: error.message };
    throw error;
  }
}

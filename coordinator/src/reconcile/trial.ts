import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { Merge } from './contract.ts';
import { counterExample } from './counter-example.ts';
import { errorText } from './error-text.ts';
import { LAWS, type MergeTerm, termText } from './laws.ts';
import { type StoredValue, mergeStored } from './stored.ts';

/** Thrown when merge violates a law or throws. The message is the counter-example. */
export class MergeViolation extends Error {
  override name = 'MergeViolation';
  readonly kind: 'law' | 'threw';

  constructor(kind: 'law' | 'threw', message: string) {
    super(message);
    this.kind = kind;
  }
}

const PLACE = { bucket: 'check', key: 'sample' };

/** Tests the laws on values, and throws a {@link MergeViolation} at the first that does not hold. */
export class Trial {
  merges = 0;
  private readonly merge: Merge;

  constructor(merge: Merge) {
    this.merge = merge;
  }

  /** Tests the laws for this number of values: one, two or three. */
  expectLaws(values: readonly StoredValue[]): void {
    for (const { name, symptom, equalTerms } of LAWS.filter((law) => law.values === values.length)) {
      const [first, ...others] = equalTerms;
      const expected = this.result(first, values);
      for (const other of others) {
        const result = this.result(other, values);
        if (isSame(expected, result)) continue;
        // Rule out non-determinism first: a clock or a counter breaks every law, and naming a law would hide
        // the cause.
        this.expectSameResult(first, values, expected);
        this.expectSameResult(other, values, result);
        const title = `merge is not ${name}: ${symptom}.`;
        const results = [[first, expected] as const, [other, result] as const];
        throw new MergeViolation('law', counterExample(title, values, results));
      }
    }
  }

  expectSameResult(term: MergeTerm, values: readonly StoredValue[], before: StoredValue): void {
    const after = this.result(term, values);
    if (isSame(before, after)) return;
    const title = 'merge is not deterministic: the same siblings gave a different result later.';
    const results = [[term, before] as const, [term, after] as const];
    throw new MergeViolation('law', counterExample(title, values, results));
  }

  result(term: MergeTerm, values: readonly StoredValue[]): StoredValue {
    if (typeof term === 'string') return values['abc'.indexOf(term)] as StoredValue;
    const siblings = term.map((each) => this.result(each, values));
    this.merges++;
    try {
      return mergeStored(this.merge, siblings, PLACE);
    } catch (error) {
      const title = `${termText(term)} throws.`;
      throw new MergeViolation('threw', `${counterExample(title, values, [])}\n${errorText(error)}`);
    }
  }
}

function isSame(one: StoredValue, other: StoredValue): boolean {
  return equalBytes(one.value, other.value);
}

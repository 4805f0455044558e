/**
 * Coordinators merge whichever siblings they see, in any order, including the results of earlier merges. They
 * converge only if merge is commutative, associative and idempotent. Each law is a list of terms that must
 * give the same bytes. An array stands for a merge of its elements.
 */
export type MergeTerm = 'a' | 'b' | 'c' | readonly MergeTerm[];

export interface Law {
  /** As in "merge is not ...". */
  readonly name: string;
  /** What goes wrong without it. */
  readonly symptom: string;
  /** The number of distinct values in its terms. */
  readonly values: 1 | 2 | 3;
  readonly equalTerms: readonly [MergeTerm, ...MergeTerm[]];
}

const stable = { name: 'stable', symptom: 'merging a result again changes it' };
const idempotent = { name: 'idempotent', symptom: 'a duplicate sibling changes the result' };
const commutative = { name: 'commutative', symptom: 'the result depends on the order of the siblings' };
const associative = {
  name: 'associative',
  symptom: 'the result depends on which siblings were merged first',
};

const [a, b, c] = ['a', 'b', 'c'] as const;
const ab: MergeTerm = [a, b];
const abc: MergeTerm = [a, b, c];

export const LAWS: readonly Law[] = [
  { ...stable, values: 1, equalTerms: [[a], [[a]]] },
  { ...idempotent, values: 1, equalTerms: [[a], [a, a]] },
  { ...commutative, values: 2, equalTerms: [ab, [b, a]] },
  { ...idempotent, values: 2, equalTerms: [ab, [a, b, a], [ab, a], [ab, b]] },
  { ...associative, values: 2, equalTerms: [ab, [[a], b]] },
  { ...commutative, values: 3, equalTerms: [abc, [a, c, b], [b, a, c], [b, c, a], [c, a, b], [c, b, a]] },
  { ...associative, values: 3, equalTerms: [abc, [ab, c], [a, [b, c]], [[a, c], b], [ab, [b, c]]] },
];

/** Formats a term as code: `merge([a, merge([b, c])])`. */
export function termText(term: MergeTerm): string {
  return typeof term === 'string' ? term : `merge([${term.map(termText).join(', ')}])`;
}

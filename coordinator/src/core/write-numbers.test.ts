import { emptyContext } from '@circlet/shared/causality/context.ts';
import { numberOf, settledBelowOf, sourceOf } from '@circlet/shared/causality/write-id.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { describe, expect, it } from 'vitest';
import type { ClientAnswer } from './client.ts';
import { WriteNumbers } from './write-numbers.ts';

const SOLE: ClientAnswer = { kind: 'written', context: emptyContext, writeId: '' };

function numbers() {
  const random = new Prng(1);
  return new WriteNumbers((bytes) => random.id(bytes));
}

describe('the id of a write without an Idempotency-Key', () => {
  it('says that earlier writes are settled only up to the first that is still under way', () => {
    const ids = numbers();
    const [first, second, third] = [ids.issue(), ids.issue(), ids.issue()];
    ids.answered(first, SOLE);
    ids.answered(third, SOLE);
    const fourth = ids.issue();
    ids.answered(second, SOLE);
    expect([fourth, ids.issue()].map((id) => [id.length, numberOf(id), settledBelowOf(id)])).toEqual([
      [16, 3, 1],
      [16, 4, 3],
    ]);
  });

  it.each<[string, ClientAnswer]>([
    ['may have a second dot', { ...SOLE, mayHaveTwin: true }],
    ['ended in an internal error', { kind: 'failed', failure: { code: 'internal', outcome: 'unknown' } }],
  ])('is of a new issuer after a write that %s, which is therefore never settled', (_, answer) => {
    const ids = numbers();
    const [unclear, other] = [ids.issue(), ids.issue()];
    ids.answered(unclear, answer);
    const next = ids.issue();
    ids.answered(other, SOLE);
    expect(sourceOf(next)).not.toBe(sourceOf(unclear));
    expect(settledBelowOf(ids.issue())).toBe(0);
  });

  it('is of a new issuer when one write holds up thousands', () => {
    const ids = numbers();
    const stuck = ids.issue();
    for (let i = 0; i < 10_000; i++) ids.answered(ids.issue(), SOLE);
    const next = ids.issue();
    expect(sourceOf(next)).not.toBe(sourceOf(stuck));
    expect(settledBelowOf(next)).toBe(numberOf(next));
  });
});

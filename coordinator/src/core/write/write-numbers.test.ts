import { emptyContext } from '@circlet/shared/causality/context.ts';
import { numberOf, settledBelowOf, sourceOf } from '@circlet/shared/causality/write-id.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import type { ClientResponse } from '../responses.ts';
import { WriteNumbers } from './write-numbers.ts';

const SOLE: ClientResponse = { kind: 'written', context: emptyContext, writeId: '' };
const KEY = fullKey(Buffer.from('b'), Buffer.from('k'));

function numbers() {
  const random = new Prng(1);
  return new WriteNumbers((bytes) => random.id(bytes));
}

// @rule 2
describe('the id of a write without an Idempotency-Key', () => {
  it('says that earlier writes are settled only up to the first that is still under way', () => {
    const ids = numbers();
    const [first, second, third] = [ids.issue(KEY), ids.issue(KEY), ids.issue(KEY)];
    first.complete(SOLE);
    third.complete(SOLE);
    const fourth = ids.issue(KEY);
    second.complete(SOLE);
    expect(
      [fourth, ids.issue(KEY)].map(({ writeId: id }) => [id.length, numberOf(id), settledBelowOf(id)]),
    ).toEqual([
      [16, 3, 1],
      [16, 4, 3],
    ]);
  });

  it.each<[string, ClientResponse]>([
    ['may have a second dot', { ...SOLE, mayHaveDuplicateAttempt: true }],
    ['ended in an internal error', { kind: 'failed', failure: { code: 'internal', outcome: 'unknown' } }],
  ])('is of a new issuer after a write that %s, which is therefore never settled', (_, answer) => {
    const ids = numbers();
    const [unclear, other] = [ids.issue(KEY), ids.issue(KEY)];
    unclear.complete(answer);
    const next = ids.issue(KEY);
    other.complete(SOLE);
    expect(sourceOf(next.writeId)).not.toBe(sourceOf(unclear.writeId));
    expect(settledBelowOf(ids.issue(KEY).writeId)).toBe(0);
  });

  it('is not held back by a slow write elsewhere on the ring', () => {
    const ids = numbers();
    ids.issue(fullKey(Buffer.from('b'), Buffer.from('slow')));
    ids.issue(KEY).complete(SOLE);
    expect(settledBelowOf(ids.issue(KEY).writeId)).toBe(1);
  });

  it('is of a new issuer when one write holds up thousands', () => {
    const ids = numbers();
    const stuck = ids.issue(KEY);
    for (let i = 0; i < 10_000; i++) ids.issue(KEY).complete(SOLE);
    const next = ids.issue(KEY);
    expect(sourceOf(next.writeId)).not.toBe(sourceOf(stuck.writeId));
    expect(settledBelowOf(next.writeId)).toBe(numberOf(next.writeId));
  });
});

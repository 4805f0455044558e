import { emptyContext } from '@circlet/shared/causality/context.ts';
import { numberOf, settledBelowOf, sourceOf } from '@circlet/shared/causality/write-id.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import type { ClientResponse } from '../responses.ts';
import { WriteNumbers } from './write-numbers.ts';

const SINGLE_ATTEMPT: ClientResponse = { kind: 'written', context: emptyContext, writeId: '' };
const KEY = fullKey(Buffer.from('b'), Buffer.from('k'));

function numbers() {
  const random = new Prng(1);
  return new WriteNumbers((bytes) => random.id(bytes));
}

// @rule 2
describe('ids of writes without an Idempotency-Key', () => {
  it('the watermark in a write id stops at the first write that is still in flight', () => {
    const ids = numbers();
    const [first, second, third] = [ids.issue(KEY), ids.issue(KEY), ids.issue(KEY)];
    first.complete(SINGLE_ATTEMPT);
    third.complete(SINGLE_ATTEMPT);
    const fourth = ids.issue(KEY);
    second.complete(SINGLE_ATTEMPT);
    expect(
      [fourth, ids.issue(KEY)].map(({ writeId: id }) => [id.length, numberOf(id), settledBelowOf(id)]),
    ).toEqual([
      [16, 3, 1],
      [16, 4, 3],
    ]);
  });

  it.each<[string, ClientResponse]>([
    ['may have a second dot', { ...SINGLE_ATTEMPT, mayHaveDuplicateAttempt: true }],
    ['ended in an internal error', { kind: 'failed', failure: { code: 'internal', outcome: 'unknown' } }],
  ])('a write that %s never falls below a watermark, and a new issuer takes over', (_, response) => {
    const ids = numbers();
    const [unclear, other] = [ids.issue(KEY), ids.issue(KEY)];
    unclear.complete(response);
    const next = ids.issue(KEY);
    other.complete(SINGLE_ATTEMPT);
    expect(sourceOf(next.writeId)).not.toBe(sourceOf(unclear.writeId));
    expect(settledBelowOf(ids.issue(KEY).writeId)).toBe(0);
  });

  it('a slow write does not hold back the watermark of another ring range', () => {
    const ids = numbers();
    ids.issue(fullKey(Buffer.from('b'), Buffer.from('slow')));
    ids.issue(KEY).complete(SINGLE_ATTEMPT);
    expect(settledBelowOf(ids.issue(KEY).writeId)).toBe(1);
  });

  it('a new issuer takes over when one write holds back the watermark for thousands', () => {
    const ids = numbers();
    const stuck = ids.issue(KEY);
    for (let i = 0; i < 10_000; i++) ids.issue(KEY).complete(SINGLE_ATTEMPT);
    const next = ids.issue(KEY);
    expect(sourceOf(next.writeId)).not.toBe(sourceOf(stuck.writeId));
    expect(settledBelowOf(next.writeId)).toBe(numberOf(next.writeId));
  });
});

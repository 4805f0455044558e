import { describe, expect, it } from 'vitest';
import { atomicSibling, EMPTY_VALUE, GENERATION, liveValue } from '../../testing/atomic.ts';
import { type Sibling, stateOfOnly } from '../causality/key-state.ts';
import { DecodeError } from '../codec/bytes.ts';
import { fullKey } from '../ring/key.ts';
import { atomicBucket, atomicKey, isAtomicKey } from './key.ts';
import { RECEIPT_BYTES } from './receipts.ts';
import { hasPendingClaim, registerOf, VALUE_HEAD_BYTES_MAX, valueOf } from './register.ts';
import { leastRevision, nextRevision, revisionNumber } from './revision.ts';

const registerWith = (...siblings: Sibling[]) => registerOf(stateOfOnly(siblings), GENERATION);
const bytes = (text: string) => new TextEncoder().encode(text);

// @rule 26
describe('the siblings of an atomic key (rule 26)', () => {
  it.each([
    ['this generation over a later epoch', { generation: 'an-earlier-one-1', epoch: 9 }, { node: 'b' }],
    ['a later epoch over a higher round', { round: 7 }, { node: 'b', epoch: 2 }],
    ['a higher round over a higher actor', { node: 'b' }, { round: 2 }],
    ['a higher actor over a later dot', { counter: 9 }, { node: 'b' }],
    ['a later dot of the same ballot', { counter: 1 }, { counter: 2 }],
  ])('the ranking of values prefers %s', (_, lower, higher) => {
    const [low, high] = [atomicSibling(EMPTY_VALUE, lower), atomicSibling(EMPTY_VALUE, higher)];
    expect(registerWith(low, high).topValue?.sibling).toBe(high);
    expect(registerWith(high, low).topValue?.sibling).toBe(high);
  });

  it('a claim is pending only while it ranks above the top value', () => {
    const claim = atomicSibling('claim', { node: 'b', round: 2 });
    const older = atomicSibling(liveValue('old'));
    const newer = atomicSibling(liveValue('new'), { node: 'b', round: 2, counter: 2 });
    expect(hasPendingClaim(registerWith(older, claim))).toBe(true);
    expect(registerWith(older, claim).topValue?.sibling).toBe(older);
    expect(hasPendingClaim(registerWith(older, claim, newer))).toBe(false);
  });

  it('a value with the largest numbers decodes as it was encoded, within the bound on its head', () => {
    const most = Number.MAX_SAFE_INTEGER;
    const value = {
      revision: { epoch: most, count: most },
      tag: '\x00\xff345678',
      clockMs: most,
      leadMs: most,
      receipts: new Uint8Array(200 * RECEIPT_BYTES).fill(7),
      content: { body: new Uint8Array(300).fill(1), headBytes: 200, writtenAtMs: most, expiresAtMs: most },
    };
    const sibling = atomicSibling(value, { epoch: most, round: most });
    expect(valueOf(registerWith(sibling))).toEqual(value);
    expect(sibling.body.length - value.receipts.length - 300).toBeLessThanOrEqual(VALUE_HEAD_BYTES_MAX);
  });

  it("a flipped bit in an atomic value, or an ordinary key's body, is a decode error", () => {
    const sibling = atomicSibling(liveValue('text'));
    const flipped = { ...sibling, body: sibling.body.with(sibling.body.length - 1, 0) };
    expect(() => valueOf(registerWith(flipped))).toThrow('does not match its checksum');
    expect(() => registerWith({ ...sibling, body: sibling.body.with(0, 1) })).toThrow(DecodeError);
  });
});

describe('atomic keys and revisions', () => {
  it('only a key of an atomic bucket is atomic, and the bucket registry is not', () => {
    const key = atomicKey(bytes('circlet'), bytes('k'));
    expect(key).toEqual(fullKey(atomicBucket(bytes('circlet')), bytes('k')));
    expect(isAtomicKey(key)).toBe(true);
    for (const bucket of ['circlet', '\0circlet', '\0'])
      expect(isAtomicKey(fullKey(bytes(bucket), bytes('k')))).toBe(false);
  });

  it('a revision grows by one within an epoch, jumps with a later one, and ignores an earlier one', () => {
    const next = (epoch: number) =>
      revisionNumber(nextRevision({ epoch: 9_000, count: 5 }, { epoch, count: 0 }));
    expect(next(9_000)).toEqual(9_000n * 2n ** 40n + 6n);
    expect(next(2)).toEqual(9_000n * 2n ** 40n + 6n);
    expect(next(9_001)).toBe(9_001n * 2n ** 40n);
  });

  it('revisions follow a clock that is behind the epoch, unless it is behind a reap round or by over a day', () => {
    const minute1440 = Date.parse('2026-12-02T00:00:00.002Z');
    expect(leastRevision(1_441, 1_440, minute1440)).toEqual({ epoch: 1_440, count: 2 ** 24 });
    for (const [epoch, lastReapEpoch] of [
      [1_440, 0],
      [1_442, 1_441],
      [2_881, 0],
    ] as const)
      expect(leastRevision(epoch, lastReapEpoch, minute1440)).toEqual({ epoch, count: 0 });
  });
});

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { deletionOf, touched } from './expiry.ts';
import { exactTtl, expiryOf, plainTtl, SHORTENINGS_MAX } from './ttl.ts';
import { type KeyState, merge, type Sibling, stateOfOnly } from './key-state.ts';
import { decodeState, encodeState } from './state-codec.ts';

const value = (fields: Partial<Sibling> = {}): Sibling => ({
  writeId: 'w'.repeat(16),
  dots: [{ actor: 'a.AAAAAAAAAAA.1', counter: 1 }],
  deleted: false,
  writtenAtMs: 1_000,
  packedTtl: plainTtl(60),
  check: 0,
  body: new Uint8Array(0),
  ...fields,
});
const original = stateOfOnly([value()]);
const join = (a: KeyState, b: KeyState) => merge(a, b, new Set()).state;
const touch = (state: KeyState, expiresAtMs: number) => touched(state, 2_000, expiresAtMs)!;
const endOf = (state: KeyState) => expiryOf(state.siblings[0]!);

it('copies of a write merge alike in any order, whatever retries, touches and reap rounds did to them', async () => {
  const copy = fc
    .record({
      writtenAtMs: fc.constantFrom(1_000, 1_500, 9_000),
      packedTtl: fc.constantFrom(undefined, 5, 60).map(plainTtl),
      touch: fc.option(fc.tuple(fc.constantFrom(1_200, 70_001, Infinity), fc.constantFrom(1, 2))),
      isReaped: fc.boolean(),
    })
    .map(({ writtenAtMs, packedTtl, touch: exact, isReaped }) => {
      const sibling = value({
        writtenAtMs,
        packedTtl: exact ? exactTtl(writtenAtMs, ...exact) : packedTtl,
      });
      return stateOfOnly([isReaped ? deletionOf(sibling) : sibling]);
    });
  await fc.assert(
    fc.property(copy, copy, copy, (a, b, c) => {
      expect(encodeState(join(a, b))).toEqual(encodeState(join(b, a)));
      expect(encodeState(join(join(a, b), c))).toEqual(encodeState(join(a, join(b, c))));
    }),
    { numRuns: 2_000 },
  );
});

it('a touch wins over the expiry that it saw, whether it extends, shortens or removes it', () => {
  let state = original;
  for (const expiresAtMs of [90_001, 30_002, Infinity, 5_003, 80_004]) {
    state = decodeState(encodeState(join(state, touch(state, expiresAtMs))));
    expect(endOf(join(original, state)) ?? Infinity).toBe(expiresAtMs);
  }
});

it('of concurrent touches, one that shortens wins, and otherwise the later expiry', () => {
  expect(endOf(join(touch(original, 90_000), touch(original, 80_000)))).toBe(90_000);
  expect(endOf(join(touch(original, 90_000), touch(original, 20_000)))).toBe(20_000);
});

it('a touch that is overtaken by a simultaneous one with the same TTL does not count as shortening', () => {
  const overtaken = touch(touch(original, 80_003), 80_000);
  expect(endOf(join(overtaken, touch(original, 90_000)))).toBe(90_000);
});

it('a touch of the copy that a retry stored keeps its instant when the first copy arrives', () => {
  const retried = stateOfOnly([value({ writtenAtMs: 1_900 })]);
  expect(endOf(join(original, touch(retried, 90_000)))).toBe(90_000);
});

it('an expiry that has been shortened too often can still be extended and stored', () => {
  const worn = stateOfOnly([value({ packedTtl: exactTtl(1_000, 50_000, 1 + SHORTENINGS_MAX) })]);
  expect(touched(worn, 2_000, 10_000)).toBeUndefined();
  expect(endOf(decodeState(encodeState(touch(worn, Infinity))))).toBeUndefined();
});

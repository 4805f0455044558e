import { assert, nat, property, uniqueArray } from 'fast-check';
import { expect, it } from 'vitest';
import { Bits } from './bits.ts';

const numbers = uniqueArray(nat(200));

it('bitset operations agree with the same operations on arrays', async () => {
  await assert(
    property(numbers, numbers, (a, b) => {
      const [left, right] = [Bits.of(...a), Bits.of(...b)];
      const sorted = (members: Iterable<number>) => [...members].toSorted((x, y) => x - y);
      expect(sorted(left.members())).toEqual(sorted(a));
      expect(sorted(left.copy().addAll(right).members())).toEqual(sorted(new Set([...a, ...b])));
      expect(sorted(left.copy().removeAll(right).members())).toEqual(sorted(a.filter((n) => !b.includes(n))));
      expect(sorted(left.copy().keepAll(right).members())).toEqual(sorted(a.filter((n) => b.includes(n))));
      expect(left.firstNotIn(right)).toBe(sorted(a.filter((n) => !b.includes(n)))[0]);
      expect(left.firstCommon(right)).toBe(sorted(a.filter((n) => b.includes(n)))[0]);
      expect(left.last()).toBe(sorted(a).at(-1));
      for (const n of b) expect(left.has(n)).toBe(a.includes(n));
    }),
  );
});

it('deleting from a bitset does not affect its copy', () => {
  const bits = Bits.of(1, 40);
  const copy = bits.copy();
  bits.delete(40);
  expect(bits.has(40)).toBe(false);
  expect(copy.has(40)).toBe(true);
});

import { check } from '@circlet/coordinator/reconcile/check.ts';
import type { Merge } from '@circlet/coordinator/reconcile/contract.ts';
import { parseJson } from '@circlet/coordinator/reconcile/long-numbers.ts';
import { mergeStored, storedSample } from '@circlet/coordinator/reconcile/stored.ts';
import { describe, expect, it } from 'vitest';
import * as cart from './cart.ts';
import * as jsonUnion from './json-union.ts';
import * as maxNumber from './max-number.ts';

function merged(merge: Merge, ...values: unknown[]): unknown {
  const { value } = mergeStored(merge, values.map(storedSample), { bucket: 'carts', key: '17' });
  return parseJson(Buffer.from(value).toString());
}

it.each(Object.entries({ cart, jsonUnion, maxNumber }))(
  'the %s reconciler satisfies the merge laws, also with long integers',
  (_, { merge, samples }) => {
    const verdict = check(merge, samples);
    expect(verdict).toMatchObject({ skipped: 0 });
    expect(verdict).not.toHaveProperty('longNumbers');
  },
);

describe('the cart reconciler', () => {
  const before = { tea: { phone: { added: 2, removed: 0 } } };

  function shown(...siblings: unknown[]): unknown {
    return cart.quantities(merged(cart.merge, ...siblings) as Parameters<typeof cart.quantities>[0]);
  }

  it('a merged cart keeps concurrent additions from two devices, even of the same item', () => {
    const phone = { tea: { phone: { added: 3, removed: 0 } } };
    const laptop = { tea: { phone: { added: 2, removed: 0 }, laptop: { added: 1, removed: 0 } } };
    expect(shown(before, phone, laptop)).toEqual({ tea: 4 });
  });

  it('a removed item stays out of the cart when another device concurrently adds a different item', () => {
    const emptied = { tea: { phone: { added: 2, removed: 2 } } };
    const withCup = { ...before, cup: { laptop: { added: 1, removed: 0 } } };
    expect(shown(emptied, withCup)).toEqual({ cup: 1 });
  });

  it('the cart reconciler accepts any item name, and rejects a value that is not a cart', () => {
    const odd: unknown = JSON.parse('{"constructor": {"__proto__": {"added": 1, "removed": 0}}}');
    expect(shown(odd, before)).toEqual({ constructor: 1, tea: 2 });
    for (const value of [5, ['tea'], { tea: 2 }, { tea: { phone: 2 } }])
      expect(() => merged(cart.merge, before, value), JSON.stringify(value)).toThrow(TypeError);
  });
});

it('the JSON union keeps the members of every sibling, and the greater of two scalars', () => {
  const one = { name: 'Ada', tags: ['b', { y: 1, x: 2 }], address: { city: 'London' }, age: null };
  const other = {
    name: 'Bea',
    tags: [{ x: 2, y: 1 }, 'a'],
    address: { street: 'A' },
    age: 36,
    constructor: 1,
  };
  expect(merged(jsonUnion.merge, one, other)).toEqual({
    name: 'Bea',
    tags: ['a', 'b', { x: 2, y: 1 }],
    address: { city: 'London', street: 'A' },
    age: 36,
    constructor: 1,
  });
});

it('the max-number reconciler picks the largest number, and rejects a value that is not a number', () => {
  expect(merged(maxNumber.merge, 3, 12, -4)).toBe(12);
  expect(() => merged(maxNumber.merge, 3, '"12"')).toThrow(TypeError);
});

it('the union and the maximum tell apart ids that differ only in their last digit', () => {
  const [low, high] = [1234567890123456781n, 1234567890123456782n];
  expect(merged(maxNumber.merge, low, high, 5)).toBe(high);
  expect(
    merged(jsonUnion.merge, { last: high, all: [{ id: low }] }, { last: 5, all: [{ id: high }] }),
  ).toEqual({
    last: high,
    all: [{ id: low }, { id: high }],
  });
});

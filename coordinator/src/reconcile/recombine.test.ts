import { Prng } from '@circlet/shared/prng.ts';
import { expect, it } from 'vitest';
import { recombine } from './recombine.ts';

function manyOf(values: readonly unknown[]): Set<string> {
  const random = new Prng(7).next;
  return new Set(Array.from({ length: 300 }, () => JSON.stringify(recombine(values, random))));
}

it('recombine takes each field from one of the inputs, and keeps the keys that all inputs have', () => {
  const values = [
    { text: 'early', at: 1 },
    { text: 'late', at: 2, by: 'Ada' },
  ];
  const made = manyOf(values);
  expect(made).toContain('{"text":"early","at":2}');
  expect(made).toContain('{"text":"late","at":1,"by":"Ada"}');
  expect(made.size).toBe(8);
});

it('recombine varies the length of lists without duplicates, and keeps a length that all inputs share', () => {
  expect(manyOf([['a'], ['b', 'c']])).toEqual(
    new Set(['["a"]', '["b"]', '["c"]', '["a","b"]', '["a","c"]', '["b","c"]']),
  );
  expect(
    manyOf([
      [1, 2],
      [3, 4],
    ]),
  ).toEqual(new Set(['[1,2]', '[1,4]', '[3,2]', '[3,4]']));
});

it('recombine handles a key called __proto__', () => {
  const value: unknown = JSON.parse('{"__proto__":{"a":1}}');
  expect(manyOf([value])).toEqual(new Set(['{"__proto__":{"a":1}}']));
});

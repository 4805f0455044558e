import { Prng } from '@circlet/shared/prng.ts';
import { expect, it } from 'vitest';
import { SortedList } from './sorted-list.ts';

it('a sorted list agrees with a set while it grows to many chunks and shrinks to none', () => {
  const { next } = new Prng(1);
  const list = new SortedList<number, number>((a, b) => a - b);
  const model = new Set<number>();
  const expectSame = (key: number) => {
    const sorted = [...model].toSorted((a, b) => a - b);
    expect([...list.from(undefined)]).toEqual(sorted);
    expect([...list.from(key)]).toEqual(sorted.filter((item) => item >= key));
    expect([...list.below(key)]).toEqual(sorted.filter((item) => item < key).toReversed());
    expect(list.size).toBe(model.size);
  };
  const toggle = (key: number, step: number) => {
    expect(list.get(key)).toBe(model.has(key) ? key : undefined);
    if (model.delete(key)) list.remove(key);
    else {
      model.add(key);
      list.add(key);
    }
    if (step % 250 === 0) expectSame(key);
  };
  for (let step = 0; step < 5_000; step++) toggle(Math.floor(next() * 6_000), step);
  expect(list.size).toBeGreaterThan(2_000);
  [...model].forEach(toggle);
  expectSame(0);
  toggle(7, 0);
});

import { expect, it } from 'vitest';
import { combined, notable } from './busiest.ts';
import type { BusyEntry } from './traffic.ts';

const caller = (name: string, load: number, refused = 0): BusyEntry => ({
  kind: 'caller',
  name,
  load,
  refused,
});
const hidden = (id: string, load: number): BusyEntry => ({ kind: 'key', bucket: 'b', id, load, refused: 0 });

it("the coordinators' loads add up, also for keys without a name", () => {
  expect(
    combined([
      { total: 10, refused: 1, busiest: [hidden('a', 1), hidden('b', 2), caller('shop', 10, 1)] },
      { total: 20, refused: 2, busiest: [hidden('a', 4), caller('shop', 20, 2)] },
    ]),
  ).toEqual({
    coordinators: 2,
    total: 30,
    refused: 3,
    busiest: [caller('shop', 30, 3), hidden('a', 5), hidden('b', 2)],
  });
});

it('an entry is notable for its share of a heavy load, or for being refused', () => {
  const [flood, small, refused] = [caller('flood', 9_000), caller('small', 400), caller('refused', 9, 2)];
  const [hot, warm] = [hidden('hot', 500), hidden('warm', 499)];
  const busiest = [flood, hot, warm, small, refused];
  expect(notable({ coordinators: 1, total: 10_000, refused: 2, busiest })).toEqual([flood, refused, hot]);
  expect(notable({ coordinators: 1, total: 400, refused: 0, busiest: [small] })).toEqual([]);
  expect(notable({ coordinators: 1, total: 9, refused: 2, busiest: [refused, hidden('a', 1)] })).toEqual([
    refused,
  ]);
});

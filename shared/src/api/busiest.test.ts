import { expect, it } from 'vitest';
import { combined, notable, withoutCookie } from './busiest.ts';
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
      { total: 200, refused: 1, busiest: [hidden('a', 40), hidden('b', 80), caller('shop', 200, 1)] },
      { total: 100, refused: 2, busiest: [hidden('a', 50), caller('shop', 100, 2)] },
    ]),
  ).toEqual({
    coordinators: 2,
    total: 300,
    refused: 3,
    busiest: [caller('shop', 300, 3), hidden('a', 90), hidden('b', 80)],
  });
});

it('the sum leaves out a key with little load, and every key of a light load', () => {
  const busiest = [hidden('busy', 75), hidden('quiet', 74), caller('shop', 20)];
  expect(combined([{ total: 1_500, refused: 0, busiest }]).busiest).toEqual([busiest[0], busiest[2]]);
  expect(combined([{ total: 1_499, refused: 0, busiest }]).busiest).toEqual([busiest[2]]);
});

it.each([
  'django-cache:/:1:django.contrib.sessions.cache*',
  'django-cache:shop/shop:1:django.contrib.sessions.cached_db*',
  'django-cache:@shop.key/anengineofourownwithalongprefix*:1',
])('the cookie in %s is cut', (key) => {
  const whole = key.replace('*', 'k3x9q2m7'.padEnd(32, 'z'));
  const cut = key.replace('*', 'k3x9q2m7…');
  expect(withoutCookie(whole)).toBe(cut);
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

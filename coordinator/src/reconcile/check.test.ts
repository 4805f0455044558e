import { describe, expect, it } from 'vitest';
import { check } from './check.ts';
import type { Merge, Samples, Sibling } from './contract.ts';

function refusalOf(merge: Merge, samples: Samples): string {
  const verdict = check(merge, samples);
  return 'refused' in verdict ? verdict.refused : `accepted after ${verdict.merges} merges`;
}

const numbers = (siblings: readonly Sibling[]): number[] => siblings.map((each) => each.json() as number);
const objects = (siblings: readonly Sibling[]): object[] => siblings.map((each) => each.json() as object);

describe('merges that violate a law', () => {
  it('the check refuses a first-wins merge as not commutative', () => {
    expect(refusalOf((siblings) => siblings[0].value, ['tea', 'cups'])).toBe(
      [
        'merge is not commutative: the result depends on the order of the siblings.',
        '  a = tea',
        '  b = cups',
        '  merge([a, b]) = tea',
        '  merge([b, a]) = cups',
      ].join('\n'),
    );
  });

  it('the check refuses list concatenation as not idempotent', () => {
    const merge: Merge = (siblings) => siblings.flatMap((each) => each.json() as string[]);
    expect(refusalOf(merge, [['tea'], ['cup', 'pot']])).toBe(
      [
        'merge is not idempotent: a duplicate sibling changes the result.',
        '  a = ["tea"]',
        '  merge([a]) = ["tea"]',
        '  merge([a, a]) = ["tea","tea"]',
      ].join('\n'),
    );
  });

  it('the check refuses an average as not idempotent', () => {
    const merge: Merge = (siblings) =>
      numbers(siblings).reduce((sum, each) => sum + each, 0) / siblings.length;
    expect(refusalOf(merge, [10, 20])).toBe(
      [
        'merge is not idempotent: a duplicate sibling changes the result.',
        '  a = 10',
        '  b = 20',
        '  merge([a, b]) = 15',
        '  merge([a, b, a]) = 13.333333333333334',
      ].join('\n'),
    );
  });

  it('the check refuses JSON text whose key order depends on the order of the siblings', () => {
    const merge: Merge = (siblings) => JSON.stringify(Object.assign({}, ...objects(siblings)));
    expect(refusalOf(merge, [{ tea: 1 }, { cup: 1 }])).toBe(
      [
        'merge is not commutative: the result depends on the order of the siblings.',
        '  a = {"tea":1}',
        '  b = {"cup":1}',
        '  merge([a, b]) = {"tea":1,"cup":1}',
        '  merge([b, a]) = {"cup":1,"tea":1}',
      ].join('\n'),
    );
  });

  it('the check finds an unbroken last-write-wins tie in generated values, although no samples tie', () => {
    interface Note {
      readonly text: string;
      readonly at: number;
    }
    const merge: Merge = (siblings) =>
      (objects(siblings) as Note[]).reduce((one, other) => (other.at > one.at ? other : one));
    const samples = [
      { text: 'early', at: 1 },
      { text: 'late', at: 2 },
    ];
    expect(refusalOf(merge, samples)).toMatch(
      /^merge is not commutative.*"at":(\d).*"at":\1.*\nOne of these values was generated from parts of the samples/s,
    );
  });

  it('the check refuses rock-paper-scissors, which fails only with three values', () => {
    // Rock beats scissors, scissors beat paper, paper beats rock.
    const order = ['rock', 'paper', 'scissors'];
    const beats = (one: string, other: string): boolean =>
      (order.indexOf(one) - order.indexOf(other) + 3) % 3 === 1;
    const merge: Merge = (siblings) =>
      siblings.map((each) => each.text()).reduce((one, other) => (beats(other, one) ? other : one));
    expect(refusalOf(merge, order)).toContain('merge([a, b, c]) = ');
  });

  it('the check refuses a merge that wraps its input again each time as not stable', () => {
    expect(refusalOf((siblings) => ({ merged: objects(siblings)[0] }), [{}, { tea: 1 }])).toMatch(
      /^merge is not stable/,
    );
  });
});

describe('invalid merges and samples', () => {
  it('the check refuses a merge that depends on a counter as not deterministic', () => {
    let calls = 0;
    expect(refusalOf((siblings) => Math.max(...numbers(siblings)) + ++calls, [1, 2])).toMatch(
      /^merge is not deterministic/,
    );
  });

  it('the check refuses a merge that returns a constant', () => {
    expect(refusalOf(() => ({}), [{ tea: 1 }, { cup: 1 }])).toMatch(/would be lost/);
  });

  it.each([
    ['undefined', undefined],
    ['a Promise', Promise.resolve(1)],
    ['a Map', new Map([['tea', 1]])],
    ['NaN', Number.NaN],
  ])('the check refuses a merge that returns %s, which JSON cannot store', (name, result) => {
    expect(refusalOf(() => result, [1, 2])).toContain(`TypeError: ${name} cannot be stored as JSON`);
  });

  it('the check refuses samples that no client could store', () => {
    expect(() => check(() => 1, [1, undefined])).toThrow('a sample is not a value that a client could store');
  });

  it('the check refuses samples that are all the same', () => {
    expect(
      refusalOf(
        () => 1,
        [
          { a: 1, b: 2 },
          { b: 2, a: 1 },
        ],
      ),
    ).toMatch(/^samples are all the same/);
  });
});

describe('a merge that throws', () => {
  it('the check refuses a merge that throws on a sample', () => {
    expect(refusalOf((siblings) => siblings[0].json(), ['tea', '1'])).toMatch(
      /^merge\(\[a\]\) throws\.\n {2}a = tea\nSyntaxError: /,
    );
  });

  it('the check skips and counts the generated values on which merge throws', () => {
    // The total must match the parts, which the generator cannot know from the samples.
    const merge: Merge = (siblings) => {
      const bills = objects(siblings) as { parts: number[]; total: number }[];
      for (const { parts, total } of bills)
        if (parts.reduce((a, b) => a + b, 0) !== total) throw new RangeError('a wrong bill');
      return bills.reduce((a, b) => (b.total > a.total ? b : a));
    };
    const samples = [1, 2, 3, 4].map((total) => ({ parts: [total], total }));
    const verdict = check(merge, samples);
    expect(verdict).toMatchObject({ skipped: expect.any(Number) });
    if ('skipped' in verdict) expect(verdict.skipped).toBeGreaterThan(verdict.generated / 2);
  });
});

it('the check is deterministic and takes at most about 2,000 merges', () => {
  const merge: Merge = (siblings) => Math.max(...numbers(siblings));
  const samples = Array.from({ length: 64 }, (_, index) => index);
  const verdict = check(merge, samples);
  expect(verdict).toEqual(check(merge, samples));
  if ('merges' in verdict) expect(verdict.merges).toBeLessThan(2_300);
  expect(verdict).toHaveProperty('merges');
});

it('a counter-example shows binary values in hexadecimal, and long values around their difference', () => {
  const first: Merge = (siblings) => siblings[0].value;
  expect(refusalOf(first, [Uint8Array.of(255, 0), Uint8Array.of(255, 1)])).toContain('a = bytes ff00');
  const long = 'x'.repeat(1_000);
  const refusal = refusalOf(first, [`${long}1${long}`, `${long}2${long}`]);
  expect(refusal).toMatch(/merge\(\[a, b\]\) = \.\.\.x+1x+\.\.\.\n {2}merge\(\[b, a\]\) = \.\.\.x+2x+\.\.\./);
  expect(refusal.length).toBeLessThan(1_100);
});

it.each<[string, Merge, RegExp]>([
  ['throws on', (siblings) => Math.max(...numbers(siblings)), /TypeError: .*BigInt/],
  ['rounds', (siblings) => Math.max(...siblings.map((each) => Number(each.text()))), /rounded or dropped/],
])('the check accepts a merge that %s long integers, and shows a counter-example', (_, merge, reason) => {
  const verdict = check(merge, [1, 2]);
  expect(verdict).toMatchObject({ longNumbers: expect.stringContaining('a = 1234567890123456790') });
  expect(verdict).toMatchObject({ longNumbers: expect.stringMatching(reason) });
});

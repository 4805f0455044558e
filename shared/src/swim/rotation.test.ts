import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Prng } from '../prng.ts';
import { sample, Rotation } from './rotation.ts';

const NAMES = ['a', 'b', 'c', 'd', 'e'];

function rotation(seed = 1): Rotation {
  const made = new Rotation(new Prng(seed).next);
  made.reset(NAMES);
  return made;
}

const sorted = (names: readonly (string | undefined)[]): string[] => names.map(String).toSorted();

const take = (made: Rotation, count: number): (string | undefined)[] =>
  Array.from({ length: count }, () => made.next());

describe('rotation', () => {
  it('the rotation visits every member once per round, in a new order each time', () => {
    const made = rotation();
    const rounds = Array.from({ length: 20 }, () => take(made, 5));
    for (const round of rounds) expect(sorted(round)).toEqual(NAMES);
    expect(new Set(rounds.map(String)).size).toBeGreaterThan(10);
  });

  it('the rotation takes urgent names first, but only on every second probe', () => {
    const made = rotation();
    for (const name of ['c', 'a', 'b']) made.prioritise(name);
    const taken = take(made, 6);
    expect(taken[0]).toBe('c');
    expect(made.hasUrgent).toBe(false);
    expect(take(rotation(), 5)).not.toEqual(taken.slice(0, 5));
  });

  it('the rotation reaches every member within 2n - 1 regular probes, whatever is urgent', async () => {
    await fc.assert(
      fc.property(fc.integer(), fc.array(fc.constantFrom('a', 'b')), (seed, alarms) => {
        const made = rotation(seed);
        const seen = new Set<string | undefined>();
        for (let i = 0; i < 2 * (2 * NAMES.length - 1); i += 1) {
          for (const name of [...alarms, 'a']) made.prioritise(name);
          seen.add(made.next());
        }
        expect(seen.size).toBe(NAMES.length);
      }),
    );
  });

  it('the rotation ignores an urgent name that is not in it', () => {
    const made = rotation();
    made.prioritise('z');
    expect(made.hasUrgent).toBe(false);
  });

  it('the rotation continues its round when names are added and removed', async () => {
    await fc.assert(
      fc.property(fc.integer(), (seed) => {
        const made = rotation(seed);
        const before = take(made, 2);
        made.prioritise('e');
        made.reset([...NAMES.slice(0, 4), 'x']);
        expect(made.hasUrgent).toBe(false);
        const left = NAMES.slice(0, 4).filter((name) => !before.includes(name));
        expect(sorted(take(made, left.length + 1))).toEqual([...left, 'x']);
      }),
    );
  });

  it('an empty rotation returns no name', () => {
    expect(new Rotation(() => 0).next()).toBeUndefined();
  });
});

describe('sampling', () => {
  it('sample draws without replacement and does not modify its input', async () => {
    await fc.assert(
      fc.property(fc.nat(20), fc.nat(25), fc.integer(), (size, count, seed) => {
        const items = Array.from({ length: size }, (_, i) => i);
        const draw = sample(items, new Prng(seed).next, count);
        expect(new Set(draw).size).toBe(Math.min(size, count));
        expect(draw.every((item) => items.includes(item))).toBe(true);
        expect(items).toHaveLength(size);
        expect(sample(items, new Prng(seed).next)).toHaveLength(size);
      }),
    );
  });
});

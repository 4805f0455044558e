import { describe, expect, it } from 'vitest';
import { ringOf } from '../../../testing/ring.ts';
import { compareOwners } from './comparison.ts';

const ring = ringOf(['a', 'b', 'c']);
const hash = (bits: number) => String.fromCharCode(bits).padEnd(16, '\0');
/** The rows of vnode 0 as bits: all owners have row 1, and each has its own version of the busy row. */
const BUSY = { a: 2, b: 4, c: 4 };

function verdict(busyAt: Readonly<Record<string, string>>, other: Readonly<Record<string, number>> = {}) {
  const owners = Object.entries(BUSY);
  const told = new Map(
    owners.map(([name, bits]) => [
      name,
      { atMs: 0, hinted: [], roots: [{ vnode: 0, hash: hash(1 + bits + (other[name] ?? 0)) }] },
    ]),
  );
  const busy = new Map(
    owners.flatMap(([name, bits]) => {
      const old = busyAt[name];
      return old === undefined ? [] : [[name, [{ vnode: 0, key: 'busy', hash: hash(bits), old }]] as const];
    }),
  );
  return compareOwners(ring, told, busy)[0];
}

// @rule 8
describe('owners that differed in a row when a reap round began', () => {
  it('count as equal when all of them have written that row since', () => {
    expect(verdict({ a: 'old', b: 'old', c: 'old' })).toBe('equal');
  });

  it('differ when one of them has not, because that one would fold it', () => {
    expect(verdict({ a: 'old', b: 'old' })).toBe('differ');
  });

  it('differ when they disagree on the closed ids that the round would remove', () => {
    expect(verdict({ a: 'old', b: 'old', c: 'other' })).toBe('differ');
  });

  it('differ when they differed in another row too', () => {
    expect(verdict({ a: 'old', b: 'old', c: 'old' }, { c: 8 })).toBe('differ');
  });
});

import { describe, expect, it } from 'vitest';
import { ringOf } from '../../../testing/ring.ts';
import { compareOwners } from './comparison.ts';

const ring = ringOf(['a', 'b', 'c']);
const hash = (bits: number) => String.fromCharCode(bits).padEnd(16, '\0');
/** The rows of vnode 0 as bits: all owners have row 1, and each has its own version of the busy row. */
const BUSY = { a: 2, b: 4, c: 4 };

function verdict(busyAt: Readonly<Record<string, string>>, other: Readonly<Record<string, number>> = {}) {
  const owners = Object.entries(BUSY);
  const reports = new Map(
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
  return compareOwners(ring, reports, busy)[0];
}

// @rule 8
describe('comparing owners that differed in one row when a reap round began', () => {
  it('owners count as equal if all of them have since written the row in which they differed', () => {
    expect(verdict({ a: 'old', b: 'old', c: 'old' })).toBe('equal');
  });

  it('owners differ if one of them has not written the differing row, because that owner would prune it', () => {
    expect(verdict({ a: 'old', b: 'old' })).toBe('differ');
  });

  it('owners differ if they disagree on the superseded ids that the round would remove from a busy row', () => {
    expect(verdict({ a: 'old', b: 'old', c: 'other' })).toBe('differ');
  });

  it('owners differ if they also differed in a row that is not busy', () => {
    expect(verdict({ a: 'old', b: 'old', c: 'old' }, { c: 8 })).toBe('differ');
  });
});

// @rule 8
it('a reap round skips a vnode for which a member holds a hint, even if its owners are equal', () => {
  const roots = [0, 1].map((vnode) => ({ vnode, hash: hash(1) }));
  const reports = new Map(
    ['a', 'b', 'c'].map((name) => [name, { atMs: 0, hinted: name === 'c' ? [0] : [], roots }]),
  );
  expect(compareOwners(ring, reports, new Map()).slice(0, 2)).toEqual(['skipped', 'equal']);
});

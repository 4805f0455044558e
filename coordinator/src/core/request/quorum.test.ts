import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Quorum } from '../client.ts';
import { fromOwners, quorumFor, readVerdict, type Tally, writeVerdict } from './quorum.ts';

const quorum = (fields: Partial<Quorum>): Quorum => ({
  r: 2,
  withoutOwners: 'degrade',
  w: 2,
  pr: 0,
  pw: 0,
  sloppy: true,
  timeoutMs: 5_000,
  ...fields,
});

/** Parses `owners others ownersOpen othersOpen`. */
function tally(text: string): Tally {
  const [owners = 0, others = 0, ownersOpen = 0, othersOpen = 0] = text.split(' ').map(Number);
  return { owners, others, ownersOpen, othersOpen };
}

describe('quorums under another N', () => {
  const given = quorum({ r: 2, w: 3, pr: 2, pw: 0, levels: { r: 'quorum', w: 'all' } });

  // @rule 38
  it('quorum and all follow N, and a number stays unless it exceeds N', () => {
    expect(quorumFor(given, 3)).toBe(given);
    expect(quorumFor(given, 5)).toMatchObject({ r: 3, w: 5, pr: 2, pw: 0 });
    expect(quorumFor(given, 1)).toMatchObject({ r: 1, w: 1, pr: 1, pw: 0 });
  });

  it('a read that needs R owners still does so under another N', () => {
    expect(quorumFor(fromOwners(given), 5)).toMatchObject({ r: 3, pr: 3 });
  });
});

describe('write quorums', () => {
  it.each([
    // Only owners.
    [{ w: 2 }, '0 0 3 0', 'pending'],
    [{ w: 2 }, '1 0 2 0', 'pending'],
    [{ w: 2 }, '2 0 1 0', 'met'],
    [{ w: 3 }, '2 0 1 0', 'pending'],
    [{ w: 3 }, '2 0 0 0', 'impossible'],
    [{ w: 1 }, '0 0 0 0', 'impossible'],
    // A fallback counts towards W only in sloppy mode.
    [{ w: 2 }, '1 1 0 0', 'met'],
    [{ w: 2, sloppy: false }, '1 1 0 0', 'impossible'],
    [{ w: 2, sloppy: false }, '1 2 1 0', 'pending'],
    [{ w: 2, sloppy: false }, '1 0 0 2', 'impossible'],
    [{ w: 3 }, '0 1 0 2', 'pending'],
    // A fallback never counts towards PW.
    [{ w: 2, pw: 2 }, '1 1 1 0', 'pending'],
    [{ w: 2, pw: 2 }, '1 2 0 0', 'impossible'],
    [{ w: 2, pw: 1 }, '0 2 0 0', 'impossible'],
    [{ w: 2, pw: 1 }, '1 1 0 0', 'met'],
    [{ w: 1, pw: 2 }, '1 0 1 0', 'pending'],
    [{ w: 1, pw: 2 }, '2 0 0 0', 'met'],
  ] as const)('the write quorum %j with the tally %s is %s', (fields, counts, expected) => {
    expect(writeVerdict(quorum(fields), tally(counts)).kind).toBe(expected);
  });

  it('an impossible quorum reports how many replicas were needed, how many counted, and of which kind', () => {
    expect(writeVerdict(quorum({ w: 3 }), tally('1 1 0 0'))).toEqual({
      kind: 'impossible',
      need: 3,
      got: 2,
      from: 'any',
    });
    expect(writeVerdict(quorum({ w: 2, pw: 2 }), tally('1 1 0 0'))).toEqual({
      kind: 'impossible',
      need: 2,
      got: 1,
      from: 'owners',
    });
    expect(writeVerdict(quorum({ w: 2, sloppy: false }), tally('1 1 0 0'))).toMatchObject({
      got: 1,
      from: 'owners',
    });
  });
});

describe('read quorums', () => {
  it('a read quorum uses R and PR, and a write quorum uses W and PW', () => {
    expect(readVerdict(quorum({ r: 1, w: 3, pw: 3 }), tally('1 0 0 0')).kind).toBe('met');
    expect(readVerdict(quorum({ r: 1, pr: 2 }), tally('1 2 0 0')).kind).toBe('impossible');
    expect(writeVerdict(quorum({ r: 3, pr: 3, w: 1 }), tally('1 0 0 0')).kind).toBe('met');
  });
});

const kind = (q: Quorum, t: Tally) => writeVerdict(q, t).kind;

const ownersOnly = (t: Tally): Tally => ({ ...t, others: 0, othersOpen: 0 });
/** Returns the tally after every pending replica has replied. */
const withAll = (t: Tally): Tally => ({
  owners: t.owners + t.ownersOpen,
  others: t.others + t.othersOpen,
  ownersOpen: 0,
  othersOpen: 0,
});

/** Checks a property for any quorum and any tally. */
async function always(holds: (q: Quorum, t: Tally) => boolean): Promise<boolean> {
  const few = fc.nat({ max: 4 });
  const quorums = fc.record({ w: fc.integer({ min: 1, max: 4 }), pw: few, sloppy: fc.boolean() });
  const tallies = fc.record({ owners: few, others: few, ownersOpen: few, othersOpen: few });
  const property = fc.property(quorums, tallies, (fields, t) => holds(quorum(fields), t));
  await fc.assert(property, { numRuns: 1_000 });
  return true;
}

describe('quorum properties', () => {
  it('one more copy never makes a quorum verdict worse', async () => {
    const rank = { impossible: 0, pending: 1, met: 2 };
    const isNoWorse = (q: Quorum, t: Tally, more: Tally) => rank[kind(q, more)] >= rank[kind(q, t)];
    expect(
      await always(
        (q, t) =>
          isNoWorse(q, t, { ...t, owners: t.owners + 1 }) && isNoWorse(q, t, { ...t, others: t.others + 1 }),
      ),
    ).toBe(true);
  });

  it('a quorum is impossible exactly when all pending replies could not meet it', async () => {
    expect(await always((q, t) => (kind(q, t) === 'impossible') === (kind(q, withAll(t)) !== 'met'))).toBe(
      true,
    );
  });

  it('a quorum with no pending replies is decided', async () => {
    expect(await always((q, t) => kind(q, { ...t, ownersOpen: 0, othersOpen: 0 }) !== 'pending')).toBe(true);
  });

  it('fallbacks do not affect a strict quorum', async () => {
    expect(
      await always(
        (q, t) => kind({ ...q, sloppy: false }, t) === kind({ ...q, sloppy: false }, ownersOnly(t)),
      ),
    ).toBe(true);
  });
});

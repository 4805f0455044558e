import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Problem, Refused } from '../../service/problems.ts';
import { batchQuorum, objectParams } from './quorum-params.ts';

const N = 3;
const quorum = (query: string, replicas = N) => objectParams(query, replicas).quorum;

function problem(query: string, replicas = N): Problem | undefined {
  try {
    objectParams(query, replicas);
  } catch (error) {
    if (error instanceof Refused) return error.problem;
    throw error;
  }
  return undefined;
}

function refusal(query: string, replicas = N): string | undefined {
  const found = problem(query, replicas);
  return found === undefined ? undefined : `${found.code} ${found.reason}`;
}

describe('quorum parameters', () => {
  // @rule 24
  it('the default quorum is a sloppy majority of N', () => {
    expect(quorum('')).toEqual({
      r: 2,
      withoutOwners: 'degrade',
      w: 2,
      pr: 0,
      pw: 0,
      sloppy: true,
      timeoutMs: 5000,
      levels: { r: 'quorum', w: 'quorum' },
    });
    expect(quorum('', 5)).toMatchObject({ r: 3, w: 3 });
    expect(quorum('', 4)).toMatchObject({ r: 3, w: 3 });
    expect(quorum('', 1)).toMatchObject({ r: 1, w: 1 });
  });

  it('quorum parameters accept numbers and the words one, quorum and all', () => {
    expect(quorum('r=1&w=3&pr=one&pw=all&timeout=250&sloppy=false')).toEqual({
      r: 1,
      withoutOwners: 'fail',
      w: 3,
      pr: 1,
      pw: 3,
      sloppy: false,
      timeoutMs: 250,
      levels: { pw: 'all' },
    });
    expect(quorum('r=quorum', 5)).toMatchObject({ r: 3, withoutOwners: 'fail' });
    expect(quorum('sloppy=false')).toMatchObject({ withoutOwners: 'fail' });
    expect(quorum('r=%32')).toMatchObject({ r: 2 });
    expect(objectParams('returnvalue=1&explain=1', N).returnValue).toBe(true);
    expect(quorum('timeout=10')).toMatchObject({ timeoutMs: 10 });
    expect(quorum('timeout=60000')).toMatchObject({ timeoutMs: 60_000 });
  });

  it("a bucket's number above N counts as N", () => {
    expect(objectParams('', 2, { w: '3' }).quorum.w).toBe(2);
  });

  it('an empty query and the explicit defaults give the same quorum', () => {
    const { withoutOwners: _, ...spelt } = quorum('r=quorum&w=quorum&timeout=5000&sloppy=true');
    expect({ ...spelt, withoutOwners: 'degrade' }).toEqual(quorum(''));
    expect(quorum('&')).toEqual(quorum(''));
  });

  it.each(['r', 'w', 'pr', 'pw'])('%s is rejected if it is above N or not a count', (name) => {
    const bad = ['-1', '0', '4', '1e9', 'NaN', '2.5', '02', '+2', ' 2', '0x2', 'Quorum', 'most', '٢', 'null'];
    for (const value of bad) {
      expect(refusal(`${name}=${encodeURIComponent(value)}`)).toBe(`invalid_parameter ${name}`);
    }
    expect(refusal(name)).toBe(`invalid_parameter ${name}`);
    expect(refusal(`${name}=3`, 2)).toBe(`invalid_parameter ${name}`);
  });

  it.each([
    ['timeout=9', 'timeout'],
    ['timeout=60001', 'timeout'],
    ['timeout=1e3', 'timeout'],
    ['timeout=-5', 'timeout'],
    ['timeout', 'timeout'],
    ['timeout=5s', 'timeout'],
    ['timeout=99999999999999999999', 'timeout'],
    ['sloppy=yes', 'sloppy'],
    ['sloppy', 'sloppy'],
    ['explain=2', 'explain'],
    ['returnvalue=2', 'returnvalue'],
    ['rr=2', 'unknown'],
    ['R=2', 'unknown'],
    ['__proto__=1', 'unknown'],
    ['=2', 'unknown'],
    ['r=2&r=2', 'repeated'],
    ['r=2&%72=3', 'repeated'],
    ['r=%2', 'bad_escape'],
    ['r=%zz', 'bad_escape'],
  ])('the query %s is rejected with the reason %s', (query, reason) => {
    expect(refusal(query)).toBe(`invalid_parameter ${reason}`);
  });

  it('no value of r gives a count outside 1..N', async () => {
    await fc.assert(
      fc.property(fc.string(), fc.integer({ min: 1, max: 7 }), (value, replicas) => {
        const query = `r=${encodeURIComponent(value)}`;
        const isRefused = refusal(query, replicas) === 'invalid_parameter r';
        const r = isRefused ? 1 : quorum(query, replicas).r;
        expect(r >= 1 && r <= replicas).toBe(true);
      }),
    );
  });

  it('a query problem does not repeat client input', () => {
    expect(problem('%73ecret=hunter2')).toMatchObject({ code: 'invalid_parameter' });
    expect(JSON.stringify(problem('%73ecret=hunter2'))).not.toMatch(/secret|hunter2/);
    expect(JSON.stringify(problem('r=hunter2'))).not.toMatch(/hunter2/);
  });
});

describe('batch queries', () => {
  it('a batch accepts the quorum parameters but not returnvalue', () => {
    expect(batchQuorum('w=3', N)({})).toMatchObject({ w: 3 });
    expect(batchQuorum('', N)({})).toEqual(quorum(''));
    expect(() => batchQuorum('returnvalue=1', N)).toThrow(Refused);
  });
});

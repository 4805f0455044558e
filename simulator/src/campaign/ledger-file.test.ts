import { appendFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import { countsOf, totals } from './counts.ts';
import { fakeOutcome, fakePlan } from '../../testing/fakes.ts';
import { append, type LedgerEntry, read, remaining } from './ledger-file.ts';
import { runSeed } from './seed-result.ts';

function entry(from: number, to: number, commit = 'c0ffee'): LedgerEntry {
  const results = Array.from({ length: to - from + 1 }, (_, i) =>
    runSeed(from + i, fakePlan, ({ seed }) =>
      fakeOutcome(seed, seed === 7 ? [{ invariant: 'I3', atMs: 1, what: 'lost' }] : []),
    ),
  );
  return { commit, from, to, ...totals(results.map(countsOf)) };
}

describe('the ledger file', () => {
  let folder = '';
  let path = '';
  beforeEach(() => {
    folder = temporaryFolder();
    path = join(folder, 'deeper', 'c0ffee.jsonl');
  });

  it('a ledger starts empty and returns the entries that were appended', () => {
    expect(read(path)).toEqual([]);
    append(path, entry(1, 10));
    append(path, entry(11, 12));
    expect(read(path)).toEqual(
      [entry(1, 10), entry(11, 12)].map((each) => ({ ...each, cpuMs: expect.any(Number) })),
    );
  });

  it('a torn last line of a ledger is ignored and does not corrupt the next entry', () => {
    append(path, entry(1, 10));
    append(path, entry(11, 20));
    truncateSync(path, sizeWithout(5));
    expect(bounds(read(path))).toEqual([[1, 10]]);
    append(path, entry(11, 20));
    expect(bounds(read(path))).toEqual([
      [1, 10],
      [11, 20],
    ]);
  });

  it('a ledger ignores lines that are not entries', () => {
    append(path, entry(1, 10));
    appendFileSync(path, 'null\n42\n{}\n[]\n"x"\n\n');
    expect(bounds(read(path))).toEqual([[1, 10]]);
  });

  it('a ledger gives the seeds that a commit has not run', () => {
    const done = [entry(1, 10), entry(31, 40), entry(15, 20), entry(21, 30, 'decade')];
    expect(remaining(done, 'c0ffee', { from: 1, to: 50 })).toEqual([
      { from: 11, to: 14 },
      { from: 21, to: 30 },
      { from: 41, to: 50 },
    ]);
    expect(remaining(done, 'c0ffee', { from: 3, to: 9 })).toEqual([]);
    expect(remaining(done, 'decade', { from: 1, to: 50 })).toEqual([
      { from: 1, to: 20 },
      { from: 31, to: 50 },
    ]);
  });

  it('ledger entries sum to totals', () => {
    const last = { ...entry(7, 7), atomicKeys: { 'checked to the end': 2 } };
    expect(totals([entry(1, 2), last])).toEqual({
      atomicKeys: { 'checked to the end': 2 },
      seeds: 3,
      virtualMs: 180_000,
      cpuMs: expect.any(Number),
      operations: 300,
      succeeded: 270,
      faults: { crash: 6, freeze: 3 },
      answered: { written: 180, found: 120 },
      convergedMs: [10, 20, 70],
      excusedByUnknown: 3,
      violations: [{ seed: 7, invariant: 'I3', what: 'lost' }],
    });
  });

  it('an unusable ledger path gives a one-sentence error', () => {
    const why = `(EISDIR): choose another with --ledger, or use --no-ledger.`;
    expect(() => read(folder)).toThrow(`The ledger ${folder} cannot be read ${why}`);
    expect(() => append(folder, entry(1, 1))).toThrow(`The ledger ${folder} cannot be written ${why}`);
  });

  function sizeWithout(bytes: number): number {
    return read(path).reduce((size, each) => size + JSON.stringify(each).length + 1, 0) - bytes;
  }
});

function bounds(entries: readonly LedgerEntry[]) {
  return entries.map(({ from, to }) => [from, to]);
}

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { locatorOf, valueOf } from '../../../testing/durable/committer.ts';
import { isFatalStoreError } from '../errors.ts';
import { SqliteStore } from '../sqlite-store.ts';

const WRITES = 40;
const path = join(temporaryFolder(), 'store.sqlite');

/** Returns the file of a closed store, which holds all of its data. */
function intactFile(): Buffer {
  const store = new SqliteStore({ path, cacheKiB: 1024 });
  store.begin();
  for (let i = 0; i < WRITES; i++) store.put('rows', locatorOf(i), valueOf(i));
  store.commit();
  store.close();
  return readFileSync(path);
}

const good = intactFile();

type Verdict = 'right' | 'corrupt' | 'absent' | 'wrong' | 'refused';

/** Returns the outcome of reading each write from a file with one flipped bit, or with none. */
function verdicts(bit?: number): readonly Verdict[] {
  const bad = Buffer.from(good);
  if (bit !== undefined) bad[bit >> 3] = (bad[bit >> 3] ?? 0) ^ (1 << (bit & 7));
  writeFileSync(path, bad);
  let store: SqliteStore | undefined;
  try {
    const opened = new SqliteStore({ path, cacheKiB: 1024 });
    store = opened;
    const found = Array.from({ length: WRITES }, (_, i) => verdictOn(opened, i));
    opened.scan('rows', undefined, 2 * WRITES);
    return found;
  } catch (error) {
    // The process exits with an error, so no wrong data was returned.
    if (isFatalStoreError(error)) return ['refused'];
    throw error;
  } finally {
    store?.close();
  }
}

function verdictOn(store: SqliteStore, i: number): Verdict {
  const found = store.get('rows', locatorOf(i));
  if (found.kind !== 'found') return found.kind;
  return Buffer.compare(found.value, valueOf(i)) === 0 ? 'right' : 'wrong';
}

function count(all: readonly Verdict[]): Partial<Record<Verdict, number>> {
  const counts: Partial<Record<Verdict, number>> = {};
  for (const verdict of all) counts[verdict] = (counts[verdict] ?? 0) + 1;
  return counts;
}

/**
 * Returns the byte range of the live entry of write `i`: checksum, two lengths, key and value. Split pages
 * also hold stale copies.
 */
function entryRange(i: number): readonly [number, number] {
  const { key } = locatorOf(i);
  const value = valueOf(i);
  let valueAt = good.indexOf(value);
  while (count(verdicts(valueAt * 8)).corrupt !== 1) valueAt = good.indexOf(value, valueAt + 1);
  return [valueAt - key.length - 10, valueAt + value.length];
}

describe('a store file with one flipped bit', () => {
  it('every write is read correctly when no bit is flipped', () => {
    expect(count(verdicts())).toEqual({ right: WRITES });
  });

  it('a flipped bit anywhere in an entry makes that entry corrupt, and no other', () => {
    const [start, end] = entryRange(3);
    const bits = Array.from({ length: (end - start) * 8 }, (_, i) => start * 8 + i);
    // Every bit of the header and the key, and every seventh bit of the value.
    const tried = bits.filter((_, i) => i < 32 * 8 || i % 7 === 0);
    expect(tried.length).toBeGreaterThan(500);
    for (const bit of tried) {
      expect(count(verdicts(bit)), `bit ${bit}`).toEqual({ right: WRITES - 1, corrupt: 1 });
    }
  });

  /**
   * A flipped bit in SQLite's own structures can hide a row: about one flip in a hundred makes a get return
   * "absent". Only a comparison with other replicas detects that.
   */
  it('a flipped bit anywhere in the file never yields a value that was not written', () => {
    const prng = new Prng(7);
    const all: Verdict[] = [];
    for (let i = 0; i < cases(1500); i++) all.push(...verdicts(Math.floor(prng.next() * good.length * 8)));
    const counts = count(all);
    expect(counts.wrong).toBeUndefined();
    expect(counts.corrupt).toBeGreaterThan(cases(200));
    expect(counts.absent ?? 0).toBeLessThan(cases(200));
  });
});

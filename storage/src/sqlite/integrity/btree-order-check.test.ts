import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Prng } from '@circlet/shared/prng.ts';
import { describe, expect, it } from 'vitest';
import { justBefore, type Locator, RING_END } from '../../core/store/store.ts';
import { isDamage } from '../errors.ts';
import { scratch } from '../../../testing/sqlite/scratch.ts';
import { SqliteStore } from '../sqlite-store.ts';

const path = join(scratch(), 'store.sqlite');
const random = new Prng(1).next;
/** In the upper half of the ring, so that each key is eight bytes in the file. */
const ROWS: readonly Locator[] = Array.from({ length: 60 }, (_, i) => ({
  prefix: Math.floor(((1 + random()) * RING_END) / 2),
  key: Uint8Array.of(i),
})).toSorted((a, b) => a.prefix - b.prefix);

function wholeFile(): Buffer {
  const store = new SqliteStore({ path, cacheKiB: 1024 });
  for (const at of ROWS) store.put('rows', at, new Uint8Array(200));
  store.commit();
  store.close();
  return readFileSync(path);
}

const good = wholeFile();

/** Where the cells of a page begin (sqlite.org/fileformat2.html, section 1.6). */
function cellsOf(page: number, headerBytes: number): readonly number[] {
  const start = (page - 1) * 4096;
  const length = good.readUInt16BE(start + 3);
  return Array.from({ length }, (_, i) => start + good.readUInt16BE(start + headerBytes + 2 * i));
}

/** The root of `rows` is page 3; a cell there is the page of a child and a key, one of a leaf two bytes of length and a key. */
const dividers = cellsOf(3, 12);
const leafCells = cellsOf(good.readUInt32BE(dividers[1] ?? 0), 8);

/** What is read, or undefined when the store says that it is damaged. */
function unlessDamaged<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isDamage(error)) return undefined;
    throw error;
  }
}

/** Calls for each bit of the first bytes of each key, with a store in which it is flipped. */
function withEachFlip(keys: readonly number[], check: (store: SqliteStore) => void): void {
  expect(keys.length).toBeGreaterThan(2);
  for (const key of keys) {
    for (let bit = 0; bit < 24; bit++) {
      const bad = Buffer.from(good);
      bad.writeUInt8(bad.readUInt8(key + (bit >> 3)) ^ (1 << (bit & 7)), key + (bit >> 3));
      writeFileSync(path, bad);
      const store = unlessDamaged(() => new SqliteStore({ path, cacheKiB: 1024 }));
      if (store === undefined) continue;
      try {
        check(store);
      } finally {
        store.close();
      }
    }
  }
}

describe.each([
  // The row whose own key it is may have come to lie elsewhere, where it fails its checksum.
  { page: 'an inner page', keys: dividers.map((cell) => cell + 4), mayMiss: 0 },
  { page: 'a leaf', keys: leafCells.filter((_, i) => i % 3 === 1).map((cell) => cell + 2), mayMiss: 1 },
])('a key of $page with a flipped bit', ({ keys, mayMiss }) => {
  it('makes no other row absent', () => {
    withEachFlip(keys, (store) => {
      const absent = ROWS.filter((at) => unlessDamaged(() => store.get('rows', at))?.kind === 'absent');
      expect(absent.length).toBeLessThanOrEqual(mayMiss);
    });
  });

  it('has no scan begin late or end early', () => {
    withEachFlip(keys, (store) => {
      for (const [i, { prefix }] of ROWS.entries()) {
        const wanted = ROWS.slice(i, i + 10);
        const scanned = unlessDamaged(() =>
          store.scan('rows', justBefore(prefix), 100, ROWS[i + 10]?.prefix),
        );
        expect(scanned?.length ?? wanted.length).toBeGreaterThanOrEqual(wanted.length - mayMiss);
      }
    });
  });
});

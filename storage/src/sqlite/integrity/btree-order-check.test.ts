import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { justBefore, type Locator, RING_END } from '../../core/store/store.ts';
import { isCorruption } from '../errors.ts';
import { connectionOf } from '../../../testing/sqlite/connection.ts';
import { SqliteStore } from '../sqlite-store.ts';

const path = join(temporaryFolder(), 'store.sqlite');
const random = new Prng(1).next;
/** In the upper half of the ring, so that each key is eight bytes in the file. */
const ROWS: readonly Locator[] = Array.from({ length: 60 }, (_, i) => ({
  prefix: Math.floor(((1 + random()) * RING_END) / 2),
  key: Uint8Array.of(i),
})).toSorted((a, b) => a.prefix - b.prefix);

function intactFile(): Buffer {
  const store = new SqliteStore({ path, cacheKiB: 1024 });
  for (const at of ROWS) store.put('rows', at, new Uint8Array(200));
  store.commit();
  store.close();
  return readFileSync(path);
}

const good = intactFile();

/** Returns the offsets of a page's cells (sqlite.org/fileformat2.html, section 1.6). */
function cellsOf(page: number, headerBytes: number, file = good): readonly number[] {
  const start = (page - 1) * 4096;
  const length = file.readUInt16BE(start + 3);
  return Array.from({ length }, (_, i) => start + file.readUInt16BE(start + headerBytes + 2 * i));
}

/**
 * The root of `rows` is page 3. An interior cell is a child page number and a key. A leaf cell starts with
 * two length bytes and a key.
 */
const dividers = cellsOf(3, 12);
const leafCells = cellsOf(good.readUInt32BE(dividers[1] ?? 0), 8);

/** Returns the result of `read`, or undefined if the store reports corruption. */
function unlessCorrupt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (isCorruption(error)) return undefined;
    throw error;
  }
}

/**
 * Calls `check` once for each bit in the first bytes of each key, with a store in which that bit is flipped.
 */
function withEachFlip(keys: readonly number[], check: (store: SqliteStore) => void): void {
  expect(keys.length).toBeGreaterThan(2);
  for (const key of keys) {
    for (let i = 0; i < cases(24); i++) {
      // Steps of five visit all 24 bits, and reach each of the three bytes early.
      const bit = (5 * i) % 24;
      const bad = Buffer.from(good);
      bad.writeUInt8(bad.readUInt8(key + (bit >> 3)) ^ (1 << (bit & 7)), key + (bit >> 3));
      writeFileSync(path, bad);
      const store = unlessCorrupt(() => new SqliteStore({ path, cacheKiB: 1024 }));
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
  // In a leaf, the row whose own key is corrupt may move to another prefix, where it fails its checksum.
  { page: 'an inner page', keys: dividers.map((cell) => cell + 4), mayMiss: 0 },
  { page: 'a leaf', keys: leafCells.filter((_, i) => i % 3 === 1).map((cell) => cell + 2), mayMiss: 1 },
])('a flipped bit in a B-tree key of $page', ({ keys, mayMiss }) => {
  it('a corrupt B-tree key makes no other row appear absent', () => {
    withEachFlip(keys, (store) => {
      const absent = ROWS.filter((at) => unlessCorrupt(() => store.get('rows', at))?.kind === 'absent');
      expect(absent.length).toBeLessThanOrEqual(mayMiss);
    });
  });

  it('a corrupt B-tree key makes no other row appear absent after a miss just before it', () => {
    withEachFlip(keys, (store) => {
      const absent = ROWS.filter((at) => {
        unlessCorrupt(() => store.get('rows', { ...at, prefix: at.prefix - 1 }));
        return unlessCorrupt(() => store.get('rows', at))?.kind === 'absent';
      });
      expect(absent.length).toBeLessThanOrEqual(mayMiss);
    });
  });

  it('a corrupt B-tree key makes no scan start late or end early', () => {
    withEachFlip(keys, (store) => {
      for (const [i, { prefix }] of ROWS.entries()) {
        const wanted = ROWS.slice(i, i + 10);
        const scanned = unlessCorrupt(() =>
          store.scan('rows', justBefore(prefix), 100, ROWS[i + 10]?.prefix),
        );
        expect(scanned?.length ?? wanted.length).toBeGreaterThanOrEqual(wanted.length - mayMiss);
      }
    });
  });
});

describe('rows that fill a gap in which a miss was confirmed', () => {
  const first = must(ROWS[0], 'a row');
  const beforeAll = { ...first, prefix: first.prefix - 1 };
  let stores = 0;

  function filled() {
    const file = `${path}-${++stores}`;
    const store = new SqliteStore({ path: file, cacheKiB: 1024 });
    for (const at of ROWS) store.put('rows', at, new Uint8Array(200));
    store.commit();
    return { file, store };
  }

  /** Corrupts the first divider under the open store, so that searches pass by the first leaf. */
  function expectCorruptionFound(file: string, store: SqliteStore): void {
    connectionOf(store).exec('PRAGMA wal_checkpoint; PRAGMA shrink_memory');
    const bytes = readFileSync(file);
    bytes.writeUInt8(0x80, must(cellsOf(3, 12, bytes)[0], 'a divider') + 4);
    writeFileSync(file, bytes);
    expect(() => store.get('rows', first)).toThrow('rows out of order');
    store.close();
  }

  it('a row that a rollback restores to a checked gap does not appear absent behind a corrupt key', () => {
    const { file, store } = filled();
    for (const at of ROWS) store.delete('rows', at);
    store.get('rows', beforeAll);
    store.rollback();
    expectCorruptionFound(file, store);
  });
});

import { cpSync, globSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { RocksDatabase } from '@harperfast/rocksdb-js';
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { ROCKS } from '../../testing/durable/engines.ts';
import { flipBitIn } from '../../testing/durable/flip.ts';
import { at, bytes, got, inTransaction, put } from '../../testing/store-conformance.ts';
import type { Store } from '../core/store/store.ts';
import { engineFor, hasStore } from '../engines/data-directory.ts';
import { markDamage } from '../engines/durable/damage.ts';
import { salvage } from './salvage.ts';

const ROWS = 1_200;
const directory = temporaryFolder();
const [image, dataDir] = [join(directory, 'image'), join(directory, 'data')];
const path = join(dataDir, 'store.rocksdb');
let disk: string;

/** Two rows share each tenth position. */
const rowAt = (i: number) => at((i - Number(i % 20 === 1)) * 1e9, `key ${i}`);
const isDeleted = (i: number) => i % 7 === 3;
const valueOf = (i: number, age = i % 3 === 0 ? 'new' : 'old') =>
  `<${age} ${i}>`.padEnd(i % 100 === 50 ? 20_000 : 300, '.').concat(`<end ${i}>`);
const hintOf = (i: number) => `<hint ${i}>`.padEnd(300);

// A newer table file overwrites a third of the rows, and deletes a seventh. The last commit is in the WAL.
beforeAll(() => {
  const session = (write: (store: Store) => void) => {
    const engine = ROCKS.start(image);
    ({ disk } = engine.store);
    inTransaction(engine.store, () => write(engine.store));
    cpSync(image, `${image}-killed`, { recursive: true, filter: (each) => !each.endsWith('.reserve') });
    engine.close();
  };
  session((store) => {
    for (let i = 0; i < ROWS; i++) store.put('rows', rowAt(i), bytes(valueOf(i, 'old')));
    for (let i = 0; i < 100; i++) store.put('hints', rowAt(i), bytes(hintOf(i)));
    store.indexIntent(rowAt(5), true);
    store.writeMeta('trees', bytes('<trees>'.padStart(10_000).padEnd(20_000)));
  });
  session((store) => {
    for (let i = 0; i < ROWS; i += 3) store.put('rows', rowAt(i), bytes(valueOf(i)));
    for (let i = 3; i < ROWS; i += 7) store.delete('rows', rowAt(i));
  });
  rmSync(`${image}-killed`, { recursive: true });
  session((store) => store.writeMeta('epoch_vote', bytes('promised')));
});

function reset(): void {
  // The cache of the process would serve a block as it was before its bit flipped.
  RocksDatabase.config({ blockCacheSize: 1 });
  rmSync(dataDir, { recursive: true, force: true });
  cpSync(`${image}-killed`, dataDir, { recursive: true });
  markDamage(path, 'as a read has found');
}
beforeEach(reset);

/** Returns the corrupt rows, and expects everything else to be as it was. */
function corruptRowsIn(store: Store): number[] {
  const all = Array.from({ length: ROWS }, (_, i) => i);
  const found = all.map((i) => got(store, 'rows', rowAt(i)));
  const expected = (i: number) => (isDeleted(i) ? ['absent'] : [valueOf(i), 'corrupt']);
  expect(all.filter((i) => !expected(i).includes(found[i] ?? ''))).toEqual([]);
  expect(store.scanKeys(bytes('k'), bytes('l'), ROWS)).toHaveLength(all.filter((i) => !isDeleted(i)).length);
  expect([store.disk, store.readMeta('epoch_vote')]).toEqual([disk, bytes('promised')]);
  return all.filter((i) => found[i] === 'corrupt');
}

function withNode<T>(use: (store: Store, events: string[]) => T): T {
  const events: string[] = [];
  const engine = ROCKS.start(dataDir, events);
  try {
    return use(engine.store, events);
  } finally {
    engine.close();
  }
}

/**
 * Commits in a table file of its own. The first call also salvages the store into one file. A fourth file would start a
 * compaction, which drops outdated entries if it ends before the node has stopped.
 */
function commitToFile(write: (store: Store) => void): void {
  withNode((store) => inTransaction(store, () => write(store)));
}

/** Commits, and leaves the store as a kill does, with that commit in its WAL. */
function commitToWal(write: (store: Store) => void): void {
  withNode((store) => {
    inTransaction(store, () => write(store));
    cpSync(dataDir, `${dataDir}-killed`, { recursive: true, filter: (each) => !each.endsWith('.reserve') });
  });
  rmSync(dataDir, { recursive: true });
  renameSync(`${dataDir}-killed`, dataDir);
}

/** Runs a salvage that is killed after so many batches. */
function interrupt(batches: number, log: (entry: LogEvent) => void = () => undefined): void {
  let left = batches;
  const onProgress = () => {
    if (--left === 0) throw new Error('killed');
  };
  expect(() => salvage({ path, damage: '', log, onProgress })).toThrow('killed');
}

it.each([
  ['an old value', '<old 502>', 502],
  ['a value that has replaced another', '<new 600>', 600],
  ['the last piece of a large value', '<end 250>', 250],
  ['a row that shares its position', '<old 701>', 701],
])('a flipped bit in %s costs the rows of its block, whose file is kept', (_, text, row) => {
  expect(flipBitIn(dataDir, text)).toBe(1);
  const corrupt = withNode((store, events) => {
    expect(events).toEqual(['store_salvage_started', 'store_salvaged']);
    expect([store.count('hints'), store.indexedIntents()]).toEqual([100, [rowAt(5).key]]);
    return corruptRowsIn(store);
  });
  expect(corrupt).toContain(row);
  expect(corrupt.length).toBeLessThan(16);
  expect(globSync('store.rocksdb.{copy*,replaced,damaged,is-damaged}', { cwd: dataDir })).toEqual([]);
  expect(readdirSync(`${path}.unreadable`)).toHaveLength(1);
  expect(withNode((store, events) => [corruptRowsIn(store), events])).toEqual([corrupt, []]);
});

it('a second salvage keeps the corrupt rows of the first, and its file', () => {
  flipBitIn(dataDir, '<old 502>');
  const first = withNode(corruptRowsIn);
  RocksDatabase.config({ blockCacheSize: 1 });
  flipBitIn(dataDir, '<new 900>');
  markDamage(path, 'again');
  expect(withNode(corruptRowsIn)).toEqual(expect.arrayContaining([...first, 900]));
  expect(readdirSync(`${path}.unreadable`)).toHaveLength(2);
});

it('unreadable hints raise an alarm', () => {
  flipBitIn(dataDir, '<hint 50>');
  withNode((store, events) => {
    expect(events).toContain('hint_lost');
    expect(store.count('hints')).toBeGreaterThan(80);
    expect(got(store, 'hints', rowAt(90))).toBe(hintOf(90));
    expect(corruptRowsIn(store)).toEqual([]);
  });
});

it('a damaged block of delivered hints costs none of the newer hints between its keys', () => {
  const hintAt = (i: number) => at(2e12 + i, `hint ${i}`);
  const [delivered, later] = [[0, 15_000], Array.from({ length: 14_999 }, (_, i) => i + 1)];
  commitToFile((store) => delivered.forEach((i) => store.put('hints', hintAt(i), bytes(`<delivered ${i}>`))));
  commitToFile((store) => {
    for (const i of delivered) store.delete('hints', hintAt(i));
    for (const i of later) store.put('hints', hintAt(i), bytes('later'));
  });
  commitToWal((store) => store.delete('hints', hintAt(7)));
  RocksDatabase.config({ blockCacheSize: 1 });
  expect(flipBitIn(dataDir, '<delivered 0>')).toBe(1);
  markDamage(path, 'again');
  withNode((store, events) => {
    expect(events).toEqual(['store_salvage_started', 'store_salvaged']);
    expect([store.count('hints'), got(store, 'hints', hintAt(7))]).toEqual([
      100 + later.length - 1,
      'absent',
    ]);
  });
});

it('a flipped bit in an outdated vote or commit costs nothing', () => {
  commitToFile((store) => store.writeMeta('epoch_vote', bytes('<outdated>')));
  commitToFile((store) => store.writeMeta('epoch_vote', bytes('promised')));
  RocksDatabase.config({ blockCacheSize: 1 });
  expect(flipBitIn(dataDir, '<outdated>')).toBe(1);
  expect(withNode((store, events) => [corruptRowsIn(store), events.at(-1)])).toEqual([[], 'store_salvaged']);
});

it('a flipped bit in the file of options costs nothing', () => {
  rmSync(`${path}.is-damaged`);
  for (const file of globSync(join(path, 'OPTIONS-*')))
    writeFileSync(file, readFileSync(file, 'latin1').replace('max_open', 'lax_open'));
  expect(withNode((store, events) => [corruptRowsIn(store), events])).toEqual([[], ['store_salvaged']]);
});

it('a salvage that was killed between its renames goes on without a marker', () => {
  rmSync(`${path}.is-damaged`);
  cpSync(path, `${path}.copy`, { recursive: true });
  renameSync(path, `${path}.replaced`);
  expect(withNode(corruptRowsIn)).toEqual([]);
});

it('a store that is set aside for a flipped bit in its manifest keeps all of that file', () => {
  const manifest = must(globSync(join(path, 'MANIFEST-*'))[0], 'a manifest');
  const damaged = readFileSync(manifest);
  damaged.writeUInt8(damaged.readUInt8(100) ^ 1, 100);
  writeFileSync(manifest, damaged);
  expect(withNode((_, events) => events)).toContain('store_set_aside');
  expect(readFileSync(`${path}.damaged/MANIFEST.uncut`)).toEqual(damaged);
});

it('unreadable Merkle trees are left out, because the node can build them again', () => {
  expect(flipBitIn(dataDir, '<trees>')).toBe(1);
  expect(withNode((store) => [corruptRowsIn(store), store.readDerived('trees')])).toEqual([[], undefined]);
});

it('a store is set aside if neither a row nor its key can be read', () => {
  flipBitIn(dataDir, '<old 1>');
  expect(flipBitIn(dataDir, '\u0003key 0')).toBeGreaterThan(0);
  expect(withNode((_, events) => events)).toEqual(['store_salvage_started', 'store_set_aside']);
  expect(globSync('store.rocksdb.{copy*,damaged}', { cwd: dataDir })).toEqual(['store.rocksdb.damaged']);
});

it('no flipped bits bring back a replaced or deleted value, or hide a row', () => {
  const prng = new Prng(9);
  let salvaged = 0;
  for (let round = 0; round < cases(100); round++) {
    reset();
    const tables = globSync(join(path, '*.sst'));
    for (let flips = 0; flips <= round % 3; flips++) {
      const file = must(tables[prng.u32() % tables.length], 'a table');
      const content = readFileSync(file);
      const byte = prng.u32() % content.length;
      writeFileSync(file, content.with(byte, content.readUInt8(byte) ^ 4));
    }
    withNode((store, events) => {
      if (events.includes('store_set_aside')) return;
      salvaged++;
      expect(corruptRowsIn(store).length).toBeLessThan(50);
    });
  }
  expect(salvaged).toBeGreaterThan(cases(75));
});

it('a salvage that is killed after each batch goes on from there', () => {
  flipBitIn(dataDir, '<old 502>');
  const copied: unknown[] = [];
  for (let i = 0; i < 6; i++) interrupt(1, ({ fields }) => copied.push(fields?.['copiedBytes']));
  expect(copied.slice(0, 3)).toEqual(
    [...new Set(copied.slice(0, 3))].toSorted((a, b) => Number(a) - Number(b)),
  );
  expect(withNode(corruptRowsIn)).toContain(502);
});

it('a salvage begins anew if the store has taken writes since it was interrupted', () => {
  interrupt(1);
  const store = ROCKS.open(path);
  put(store, 'rows', rowAt(1), 'later');
  store.close();
  expect(withNode((salvaged) => got(salvaged, 'rows', rowAt(1)))).toBe('later');
});

it('a data directory still has a store of RocksDB while the copy takes its place', () => {
  cpSync(path, `${path}.replaced`, { recursive: true });
  rmSync(path, { recursive: true });
  expect([engineFor(dataDir).name, hasStore(dataDir)]).toEqual(['rocksdb', true]);
});

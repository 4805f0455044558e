import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { locatorOf } from '../../../testing/durable/committer.ts';
import { markDamage, openDespiteDamage } from '../../engines/durable/damage.ts';
import { StoreDamaged, StoreUnusable } from '../../engines/errors.ts';
import { SQLITE } from '../definition.ts';
import { SqliteStore } from '../sqlite-store.ts';
import { confirmDamage } from './confirm-damage.ts';

const MALFORMED = new Error('database disk image is malformed');

const fresh = () => join(temporaryFolder(), 'store.sqlite');
const open = (path: string) => new SqliteStore({ path, cacheKiB: 1024 });

function openWithQuarantine(path: string): {
  readonly store: SqliteStore;
  readonly aside: readonly string[];
} {
  const aside: string[] = [];
  const store = openDespiteDamage(
    { ...SQLITE, rescue: confirmDamage },
    path,
    () => open(path),
    ({ event, fields }) => event === 'store_set_aside' && aside.push(String(fields?.['to'])),
  );
  return { store, aside };
}

/** Creates and closes a store of a thousand rows, and returns its disk id. */
function filled(path: string): string {
  const store = open(path);
  store.begin();
  for (let i = 0; i < 1_000; i++) store.put('rows', locatorOf(i), Buffer.from(`value ${i}`));
  store.commit();
  store.close();
  return store.disk;
}

it('an intact store is opened unchanged', () => {
  const path = fresh();
  const disk = filled(path);
  const { store, aside } = openWithQuarantine(path);
  expect(store.disk).toEqual(disk);
  expect(store.count('rows')).toBe(1_000);
  expect(aside).toEqual([]);
  store.close();
});

const renamed = (bytes: Buffer, from: string, to: string) =>
  Buffer.from(bytes.toString('latin1').replaceAll(from, to), 'latin1');

it.each<[string, (bytes: Buffer) => Buffer]>([
  ['that is truncated', (bytes) => bytes.subarray(0, 3 * 4096 + 100)],
  ['with a flipped bit in its write version', (bytes) => Buffer.from(bytes.with(18, 6))],
  ['with a flipped bit in its format', (bytes) => Buffer.from(bytes.with(63, 7))],
  ['without a header', (bytes) => Buffer.concat([Buffer.alloc(16), bytes.subarray(16)])],
  ['with another schema', (bytes) => renamed(bytes, 'TABLE rows', 'TABLE rovs')],
  ['whose application id is one bit off', (bytes) => renamed(bytes, 'CRCL', 'CRcL')],
  [
    'with an impossible format number',
    (bytes) => Buffer.concat([bytes.subarray(0, 60), Buffer.of(1), bytes.subarray(61)]),
  ],
])('a file %s is quarantined unchanged and replaced by an empty store', (_, damage) => {
  const path = fresh();
  const disk = filled(path);
  const damaged = damage(readFileSync(path));
  writeFileSync(path, damaged);
  expect(() => open(path)).toThrow(StoreDamaged);
  const { store, aside } = openWithQuarantine(path);
  expect(store.count('rows')).toBe(0);
  expect(aside).toEqual([`${path}.damaged`]);
  expect(store.disk).not.toBe(disk);
  expect(readFileSync(`${path}.damaged`).equals(damaged)).toBe(true);
  store.close();
  const again = openWithQuarantine(path);
  expect(again.store.disk).toEqual(store.disk);
  expect(again.aside).toEqual([]);
  again.store.close();
});

it('a store that SQLite has called malformed is quarantined at the next start, unless only a read had failed', () => {
  const path = fresh();
  const disk = filled(path);
  markDamage(path, MALFORMED);
  const intact = openWithQuarantine(path);
  expect([intact.aside, intact.store.disk, intact.store.mayHaveLostCommits]).toEqual([[], disk, false]);
  intact.store.close();
  const bytes = readFileSync(path);
  writeFileSync(path, bytes.with(bytes.indexOf('value 500') & ~4095, 0));
  markDamage(path, MALFORMED);
  const { store, aside } = openWithQuarantine(path);
  expect(store.count('rows')).toBe(0);
  expect(aside).toEqual([`${path}.damaged`]);
  store.close();
  const after = openWithQuarantine(path);
  expect(after.aside).toEqual([]);
  after.store.close();
});

it('a quarantined file survives a crash in the middle of the quarantine', () => {
  const path = fresh();
  filled(path);
  const bytes = readFileSync(path);
  markDamage(path, MALFORMED);
  renameSync(path, `${path}.damaged`);
  const { store } = openWithQuarantine(path);
  expect(store.count('rows')).toBe(0);
  expect(readFileSync(`${path}.damaged`).equals(bytes)).toBe(true);
  store.close();
});

it('a file that is in use, of a later version, or of another application is not quarantined', () => {
  const path = fresh();
  filled(path);
  const holder = open(path);
  expect(() => openWithQuarantine(path)).toThrow(/another process has this store open/);
  // The holder's writes in progress may look like corruption.
  writeFileSync(`${path}.is-damaged`, '');
  writeFileSync(`${path}.log-end`, new Uint8Array(20));
  expect(() => openWithQuarantine(path)).toThrow(/another process has this store open/);
  rmSync(`${path}.is-damaged`);
  holder.close();
  writeFileSync(`${path}.lock`, 'no database '.repeat(100));
  expect(() => openWithQuarantine(path)).toThrow(/\.lock is damaged/);
  // The file may belong to a later version.
  const later = fresh();
  filled(later);
  const next = new DatabaseSync(later);
  next.exec("DELETE FROM meta WHERE name = 'format'; PRAGMA user_version = 9");
  next.close();
  expect(() => openWithQuarantine(later)).toThrow(/not a Circlet store of format 5, 6 or 8 \(it says 9\)/);
  const foreign = fresh();
  const database = new DatabaseSync(foreign);
  database.exec('CREATE TABLE theirs (x)');
  database.close();
  expect(() => openWithQuarantine(foreign)).toThrow(StoreUnusable);
  expect([foreign, `${foreign}.damaged`, `${path}.damaged`].map((file) => existsSync(file))).toEqual([
    true,
    false,
    false,
  ]);
});

import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readOptions } from '@circlet/shared/config/options.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { chosenEngine } from './chosen-engine.ts';
import { StoreOutdated } from './core/store/store.ts';
import { depart } from './departure.ts';
import { ROCKSDB_FILES } from './rocksdb/store-files.ts';
import { SqliteStore } from './sqlite/sqlite-store.ts';
import { storageOptions } from './options.ts';

async function choose(flags: string, env = {}) {
  const args = `--name a --secrets-file s ${flags}`.trim().split(' ');
  const { open } = await chosenEngine(readOptions(storageOptions, args, env));
  return () => open(() => undefined);
}

it.each([
  ['', {}, '--data-dir or CIRCLET_DATA_DIR is needed'],
  ['', { CIRCLET_ENGINE: 'lmdb' }, 'CIRCLET_ENGINE: expected sqlite, rocksdb or memory, not "lmdb"'],
])('a storage node started with "%s" and %j is refused: %s', async (flags, env, message) => {
  await expect(choose(flags, env)).rejects.toThrow(message);
});

it('the memory engine has a new disk id in each process, and keeps it when it is reopened within one', async () => {
  const [first, second] = [await choose('--engine memory'), await choose('--engine memory')];
  expect(first().store.disk).toBe(first().store.disk);
  expect(first().store.disk).not.toBe(second().store.disk);
});

it('the memory engine replaces a store that the cluster has found outdated', async () => {
  const open = await choose('--engine memory');
  const engine = open();
  const error = new StoreOutdated();
  expect(engine.isFatal(error)).toBe(true);
  expect(engine.isFatal(new Error())).toBe(false);
  engine.onFatalError(error);
  expect(open().store.disk).not.toBe(engine.store.disk);
});

/** Starts and stops an engine, and returns its name, its disk id and its log events. */
async function started(dataDir: string, engine: string) {
  const args = ['--name', 'a', '--secrets-file', 's', '--data-dir', dataDir, '--engine', engine];
  const { open } = await chosenEngine(readOptions(storageOptions, args, {}));
  const events: string[] = [];
  const opened = open(({ event, level }) => level !== 'info' && events.push(event));
  opened.close();
  return { name: opened.name, disk: opened.store.disk, events };
}

it.each([
  ['sqlite', 'rocksdb'],
  ['rocksdb', 'sqlite'],
])('a data directory of %s keeps its store with --engine %s, and warns', async (first, second) => {
  const dataDir = join(temporaryFolder(), 'new');
  const created = await started(dataDir, first);
  expect(created).toMatchObject({ name: first, events: [] });
  expect(await started(dataDir, second)).toEqual({ ...created, events: ['setting_ignored'] });
  rmSync(join(dataDir, `store.${first}`), { recursive: true });
  expect(await started(dataDir, second)).toMatchObject({ name: second, events: [] });
});

it('a release that knows only SQLite refuses a data directory of RocksDB, also after its placeholder was damaged', async () => {
  const dataDir = temporaryFolder();
  const path = join(dataDir, 'store.sqlite');
  const created = await started(dataDir, 'rocksdb');
  writeFileSync(path, 'damaged');
  expect(await started(dataDir, 'rocksdb')).toEqual(created);
  expect(() => new SqliteStore({ path, cacheKiB: 1024 })).toThrow('is not a Circlet store of format');
});

it('a node does not start beside a store of an unknown engine, or beside two stores', async () => {
  const dataDir = temporaryFolder();
  await started(dataDir, 'rocksdb');
  renameSync(join(dataDir, 'store.rocksdb'), join(dataDir, 'store.later'));
  await expect(started(dataDir, 'sqlite')).rejects.toThrow(
    'store.later is the store of an engine that this release lacks',
  );
  const both = temporaryFolder();
  await started(both, 'sqlite');
  mkdirSync(join(both, 'store.rocksdb'));
  await expect(started(both, 'sqlite')).rejects.toThrow('has two stores');
});

it('a node on RocksDB that leaves removes all its files, and no others', async () => {
  const dataDir = temporaryFolder();
  await started(dataDir, 'rocksdb');
  mkdirSync(join(dataDir, 'store.rocksdb.bak'));
  depart(ROCKSDB_FILES, dataDir);
  expect(readdirSync(dataDir)).toEqual(['has-left', 'store.rocksdb.bak']);
});

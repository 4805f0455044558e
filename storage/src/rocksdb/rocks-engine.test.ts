import {
  cpSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { must } from '@circlet/shared/assert.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ROCKS } from '../../testing/durable/engines.ts';
import { at, bytes, got, inTransaction, put } from '../../testing/store-conformance.ts';
import type { Engine } from '../engines/engine.ts';
import { StoreMissing } from '../engines/errors.ts';
import { HostSlices } from '../engines/host-slices.ts';
import { Database } from './database.ts';
import type { RocksStore } from './rocks-store.ts';
import { RocksRowLoader } from './row-loader.ts';

const directory = temporaryFolder();
let stores = 0;
let dataDir: string;
let engine: Engine;
let store: RocksStore;
let events: string[];

function start(): void {
  engine = ROCKS.start(dataDir, events);
  store = engine.store as RocksStore;
  const slices = new HostSlices((name) => slices.grant(name, { rows: 1, bytes: 1 }));
  engine.startMaintenance(slices, (error) => events.push(String(error)));
}

const pathOf = (name = '') => join(dataDir, 'store.rocksdb', name);
const fileLike = (pattern: RegExp) =>
  pathOf(
    must(
      readdirSync(pathOf()).find((name) => pattern.test(name)),
      'a file',
    ),
  );
const compact = () => store.database.compact({ from: Buffer.of(0), end: Buffer.of(255) });
const isOnDisk = (text: string) =>
  readdirSync(pathOf()).some((name) => readFileSync(pathOf(name)).includes(text));
const eventually = (check: () => void) =>
  vi.waitFor(() => vi.advanceTimersByTimeAsync(1_000).then(check), { interval: 5, timeout: 60_000 });

function restart(): void {
  engine.close();
  start();
}

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  dataDir = join(directory, String(stores++));
  events = [];
  start();
});
afterEach(() => {
  engine.close();
  vi.useRealTimers();
});

it.each([100, 100_000])(
  'a deleted value of %i bytes leaves the files in a purge, even if the node restarts first, and twice',
  async (length) => {
    for (const secret of ['first secret', 'second secret']) {
      put(store, 'rows', at(1), secret.padStart(length));
      put(store, 'rows', at(2), 'kept'.padStart(length));
      await compact();
      inTransaction(store, () => {
        store.delete('rows', at(1));
        store.purge();
      });
      restart();
      expect(isOnDisk(secret)).toBe(true);
      await eventually(() => expect(isOnDisk(secret)).toBe(false));
      expect(got(store, 'rows', at(2))).toHaveLength(length);
    }
    expect(events).toEqual([]);
  },
);

it('a store whose manifest has lost a flush is set aside, although its WAL has the last commit', async () => {
  put(store, 'rows', at(1), 'in the first table');
  restart();
  const manifestBytes = statSync(fileLike(/MANIFEST/)).size;
  // This fills a memtable, which the next commit hands over for a flush.
  inTransaction(store, () => {
    for (let i = 2; i < 20; i++) store.put('rows', at(i), new Uint8Array(2 ** 20));
  });
  put(store, 'rows', at(20), 'in the WAL');
  await eventually(() =>
    expect(readdirSync(pathOf()).filter((name) => name.endsWith('.log'))).toHaveLength(1),
  );
  cpSync(dataDir, `${dataDir}-killed`, { recursive: true });
  dataDir += '-killed';
  truncateSync(fileLike(/MANIFEST/), manifestBytes);
  restart();
  expect(events).toEqual(['store_set_aside']);
  expect(
    readdirSync(join(dataDir, 'store.rocksdb.damaged')).filter((name) => name.endsWith('.sst')),
  ).toHaveLength(2);
});

it.each([/\.log$/, /\.sst$/, /CURRENT/, /MANIFEST/, /OPTIONS/, /WATERMARK/, 'the directory'] as const)(
  'no commit is acknowledged once %s is deleted, and the rows can still be read',
  async (file) => {
    put(store, 'rows', at(1), 'kept');
    await compact();
    put(store, 'rows', at(2), 'kept too');
    vi.advanceTimersByTime(1_000);
    rmSync(file === 'the directory' ? dataDir : fileLike(file), { recursive: true });
    store.put('rows', at(3), bytes('lost'));
    expect(() => engine.commit(false)).toThrow(StoreMissing);
    vi.advanceTimersByTime(60_000);
    expect(events).toEqual(['store_missing']);
    expect(store.readOnly).toBe(true);
    expect([got(store, 'rows', at(1)), got(store, 'rows', at(2))]).toEqual(['kept', 'kept too']);
  },
);

it('no commit is acknowledged once a copy has replaced the WAL', () => {
  const wal = fileLike(/\.log$/);
  cpSync(wal, `${wal}.copy`);
  renameSync(`${wal}.copy`, wal);
  store.put('rows', at(1), bytes('lost'));
  expect(() => engine.commit(false)).toThrow(StoreMissing);
});

it('a creation that was interrupted is begun again, and is not taken for damage', () => {
  engine.close();
  for (const name of readdirSync(pathOf())) if (!/CURRENT|MANIFEST/.test(name)) rmSync(pathOf(name));
  start();
  expect(events).toEqual([]);
  expect(store.count('rows')).toBe(0);
});

it.each([1, 3])('a store of format %i is refused, and is not taken for damaged', (format) => {
  put(store, 'rows', at(1), 'kept');
  engine.close();
  const own = readFileSync(pathOf('WATERMARK'));
  const other = Buffer.from(own);
  other.writeUInt32BE(format, 4);
  other.writeUInt32BE(crc32(other.subarray(4)));
  writeFileSync(pathOf('WATERMARK'), other);
  expect(start).toThrow(`has format ${format}`);
  writeFileSync(pathOf('WATERMARK'), own);
  start();
  expect(events).toEqual([]);
  expect(got(store, 'rows', at(1))).toBe('kept');
});

it('a store that was moved takes writes again when it is back', () => {
  renameSync(dataDir, `${dataDir}-moved`);
  vi.advanceTimersByTime(1_000);
  renameSync(`${dataDir}-moved`, dataDir);
  vi.advanceTimersByTime(1_000);
  store.put('rows', at(1), bytes('kept'));
  engine.commit(false);
  restart();
  expect(events).toEqual(['store_missing', 'store_found']);
  expect(got(store, 'rows', at(1))).toBe('kept');
});

it('the files that RocksDB itself deletes never count as missing', async () => {
  for (let i = 0, isDone = false; i < 20; i++, isDone = false) {
    const compaction = compact().finally(() => (isDone = true));
    await vi.waitUntil(
      () => {
        store.put('rows', at(i), bytes('value'));
        engine.commit(false);
        return isDone;
      },
      { interval: 1, timeout: 60_000 },
    );
    await compaction;
  }
  expect(events).toEqual([]);
});

it('while compactions lag, writes are refused and jobs wait, but reads go on', async () => {
  const isBehind = vi.spyOn(Database.prototype, 'isBehind', 'get').mockReturnValue(true);
  const prefetch = must(engine.prefetch, 'the engine prefetches');
  const request = { id: 1, deadlineMs: 0, key: bytes('\u0001bk') };
  const admitsWrite = () => prefetch.admit({ ...request, kind: 'merge' } as never, () => undefined);
  await vi.waitUntil(() => prefetch.isActive);
  expect(engine.disk?.isStalled?.()).toBe(true);
  expect(admitsWrite()).toBe(false);
  expect(prefetch.admit({ ...request, kind: 'read', want: 'state' }, () => undefined)).toBe(true);
  isBehind.mockRestore();
  await vi.waitUntil(admitsWrite);
  expect(prefetch.isActive).toBe(false);
});

it.each([
  ['has its prefix to itself', at(1, 'alone')],
  ['shares its prefix', at(2, 'shared')],
])("the prefetch of a row that %s leaves nothing uncached for the node's thread", async (_, row) => {
  for (const each of [row, at(2, 'other')]) put(store, 'rows', each, 'v'.repeat(5_000));
  const load = vi.spyOn(store.database, 'load');
  await new RocksRowLoader(store).load(row.prefix, false, row.key);
  const reads = [vi.spyOn(store.database, 'get'), vi.spyOn(store.database, 'getMany')];
  expect(got(store, 'rows', row)).toHaveLength(5_000);
  const hex = (keys: Buffer[]) => keys.map((key) => key.toString('hex'));
  expect(hex(load.mock.calls.flat(2))).toEqual(hex(reads.flatMap((read) => read.mock.calls.flat(2))));
});

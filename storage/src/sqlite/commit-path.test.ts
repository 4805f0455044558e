import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterEach, expect, it, vi } from 'vitest';
import { locatorOf, storedWrites, valueOf } from '../../testing/durable/committer.ts';
import { readCommittedWal } from './integrity/wal.ts';
import { watermarkPathOf } from './integrity/wal-watermark.ts';
import { SqliteStore } from './sqlite-store.ts';

const directory = temporaryFolder();
let stores = 0;

afterEach(() => vi.restoreAllMocks());

/** Returns a new store with write 0 in an open transaction. */
function writing() {
  const path = join(directory, String(++stores), 's.sqlite');
  const store = new SqliteStore({ path, cacheKiB: 1024 });
  store.begin();
  store.put('rows', locatorOf(0), valueOf(0));
  return { path, store, watermark: () => readFileSync(watermarkPathOf(path), 'hex') };
}

it('an unsynced commit names the rows and hints that it wrote or deleted', () => {
  const { store } = writing();
  store.commit();
  store.put('hints', locatorOf(1), valueOf(1));
  store.delete('rows', locatorOf(0));
  expect(store.commits.commitUnsynced()?.prefixes).toEqual([locatorOf(1).prefix, locatorOf(0).prefix]);
  store.close();
});

// @rule 20
it('a commit that writes a meta record is never left unsynced', () => {
  const { store } = writing();
  store.writeMeta('topology', Uint8Array.of(1));
  store.put('rows', locatorOf(1), valueOf(1));
  expect(store.commits.commitUnsynced()).toBeUndefined();
  store.close();
});

it('the WAL watermark moves only when the background sync has ended', async () => {
  const { store, watermark } = writing();
  const before = watermark();
  const unsynced = must(store.commits.commitUnsynced(), 'the commit is unsynced');
  const ended = new Promise((resolve) => unsynced.syncInBackground(resolve));
  expect(watermark()).toBe(before);
  expect(await ended).toBeUndefined();
  expect(watermark()).not.toBe(before);
  store.close();
});

it('a blocking commit during a background sync moves the WAL watermark past both commits', async () => {
  const { path, store, watermark } = writing();
  const unsynced = must(store.commits.commitUnsynced(), 'the commit is unsynced');
  const ended = new Promise((resolve) => unsynced.syncInBackground(resolve));
  store.put('rows', locatorOf(1), valueOf(1));
  store.commit();
  const recordedEnd = () => Buffer.from(watermark(), 'hex').readUInt32BE(8);
  const { end } = readCommittedWal((at, bytes) => readFileSync(`${path}-wal`).subarray(at, at + bytes));
  expect(recordedEnd()).toBe(end);
  expect(await ended).toBeUndefined();
  expect(recordedEnd()).toEqual(end);
  store.close();
});

it('a store that is closed during a background sync keeps the commit', () => {
  const { path, store } = writing();
  store.commits.commitUnsynced()?.syncInBackground(() => expect.unreachable());
  store.close();
  const again = new SqliteStore({ path, cacheKiB: 1024 });
  expect(storedWrites(again, 1).size).toBe(1);
  expect(again.mayHaveLostCommits).toBe(false);
  again.close();
});

it('a disk counts as slow after eight slow syncs in a row, until the next fast one', () => {
  const { store } = writing();
  let [nowMs, writes] = [0, 0];
  const isSlowAfter = (syncMs: number) => {
    vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += syncMs));
    store.put('rows', locatorOf(++writes), valueOf(writes));
    store.commit();
    return store.commits.isDiskSlow;
  };
  const verdicts = [0.2, 5, 5, 5, 5, 5, 5, 5, 5, 5, 0.2].map((syncMs) => isSlowAfter(syncMs));
  expect(verdicts.indexOf(true)).toBe(8);
  expect(verdicts.slice(-2)).toEqual([true, false]);
  store.close();
});

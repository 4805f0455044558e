import { writeSync } from 'node:fs';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { type Locator, RING_END, type Store } from '../../src/core/store/store.ts';
import type { Commits } from '../../src/engines/durable/disk-guard.ts';
import { DiskFull } from '../../src/rocksdb/errors.ts';
import { isDiskFull, isFatalStoreError } from '../../src/sqlite/errors.ts';
import { SqliteStore } from '../../src/sqlite/sqlite-store.ts';

/**
 * This file also runs as a child process that commits one write after another, for tests that kill it, trace
 * it or make its disk fail:
 *
 *     node committer.ts FILE FIRST COUNT [CHECKPOINT-FRAMES [SYNC [LAYOUT]]]
 *
 * It prints "acked I" once write I is committed, when a node would acknowledge it. SYNC is `blocking`
 * (the default), `background`, or `never`, which simulates a store that is not durable. LAYOUT is `usual`
 * (the default) or `merging`, which merges SQLite's runs of names or RocksDB's tables all the time, and ends with a
 * clean stop. A FILE that ends in `.rocksdb` is a store of that engine.
 */
export function locatorOf(i: number): Locator {
  const key = fullKey(Uint8Array.of(98), new TextEncoder().encode(`key ${i}`));
  // Scatter consecutive writes over the file, as real ring positions do.
  return { prefix: ((i * 1_000_003) % 1_000) * Math.floor(RING_END / 1_000), key };
}

/** Returns a few hundred bytes that are unique to write `i`. */
export function valueOf(i: number): Uint8Array {
  return new TextEncoder().encode(`value of ${i};`.repeat(20 + (i % 30)));
}

/** Returns which of the first `count` writes are in the store. Throws on a corrupt or wrong value. */
export function storedWrites(store: Store, count: number): ReadonlySet<number> {
  const stored = new Set<number>();
  for (let i = 0; i < count; i++) {
    const found = store.get('rows', locatorOf(i));
    if (found.kind === 'absent') continue;
    if (found.kind === 'corrupt' || Buffer.compare(found.value, valueOf(i)) !== 0)
      throw new Error(`write ${i} is corrupt`);
    const { key } = locatorOf(i);
    if (store.scanKeys(key, Uint8Array.of(...key, 0), 1).length === 0)
      throw new Error(`write ${i} has no name`);
    stored.add(i);
  }
  return stored;
}

/** Throws unless the redo log has the block of the last stored write. */
export function checkLog(store: Store, stored: ReadonlySet<number>): void {
  const [block] = store.readLog();
  const expected = valueOf(Math.max(...stored)).subarray(0, 100);
  if (!(block instanceof Uint8Array) || Buffer.compare(block, expected) !== 0)
    throw new Error('the redo log and the rows are of different commits');
}

export function ackedIn(output: string): readonly number[] {
  return [...output.matchAll(/acked (\d+)\n/g)].map((match) => Number(match[1]));
}

type CommittingStore = Store & { readonly commits: Commits };

/** `afterWrite` starts the work that the layout asks for, and `idle` waits for it. */
async function open(path: string, checkpointFrames: number, isMerging: boolean) {
  let merge: Promise<void> = Promise.resolve();
  const idle = () => merge;
  if (!path.endsWith('.rocksdb')) {
    const runSizes = isMerging && { runSizes: { first: 2, fanout: 2, step: 2 } };
    const store = new SqliteStore({ path, cacheKiB: 1024, checkpointFrames, ...runSizes });
    return { store, afterWrite: () => undefined, idle };
  }
  const { RocksStore } = await import('../../src/rocksdb/rocks-store.ts');
  const store = new RocksStore({ path, cacheKiB: 1024 });
  const afterWrite = async (i: number) => {
    if (!isMerging || i % 10 !== 0) return;
    await merge;
    merge = store.database.compact({ from: Buffer.of(0), end: Buffer.of(255) });
  };
  return { store, afterWrite, idle };
}

async function commit(store: CommittingStore, sync: string): Promise<void> {
  if (sync === 'blocking') {
    store.commit();
    return;
  }
  const unsynced = store.commits.commitUnsynced();
  if (unsynced === undefined || sync === 'never') return;
  const error = await new Promise((resolve) => unsynced.syncInBackground(resolve));
  if (error instanceof Error) throw error;
}

export type SyncMode = 'blocking' | 'background' | 'never';
export type Layout = 'usual' | 'merging';

if (import.meta.main) {
  const [path = '', first = '0', count = '0', checkpointFrames = '4000', sync = 'blocking', layout] =
    process.argv.slice(2);
  const { store, afterWrite, idle } = await open(path, Number(checkpointFrames), layout === 'merging');
  try {
    for (let i = Number(first); i < Number(first) + Number(count); i++) {
      store.begin();
      store.put('rows', locatorOf(i), valueOf(i));
      store.writeLog(0, () => valueOf(i).subarray(0, 100));
      await commit(store, sync);
      writeSync(1, `acked ${i}\n`);
      await afterWrite(i);
    }
    await idle();
    if (layout === 'merging') store.close();
  } catch (error) {
    const isFull = isDiskFull(error) || error instanceof DiskFull;
    writeSync(1, `failed fatal=${isFatalStoreError(error)} full=${isFull} ${String(error)}\n`);
  }
  // A natural exit would flush RocksDB.
  process.exit();
}

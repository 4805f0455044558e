import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setImmediate } from 'node:timers/promises';
import { assert } from '@circlet/shared/assert.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import { type Locator, RING_END } from '@circlet/storage/core/store/store.ts';
import { SqliteStore } from '@circlet/storage/sqlite/sqlite-store.ts';
import { measureAll } from './load.ts';

/** The keys are sorted an arc of the ring at a time, which bounds the memory. */
const ARCS = 256;
const RANDOM_BATCH = 100_000;

/** Returns the name of the nth key in the bucket `bench`. */
export const nameOf = (n: number) => `k${String(n).padStart(8, '0')}`;

export function locate(n: number): Locator {
  const key = fullKey(Buffer.from('bench'), Buffer.from(nameOf(n)));
  return { prefix: prefixOf(positionOf(key)), key };
}

export const scratchFolder = () => mkdtempDisposableSync(join(tmpdir(), 'circlet-bench-'));

/** Calls `write` with the names of all keys, 128 at a time, which is the most that a transaction of etcd takes. */
export async function fillInBatches(
  keys: number,
  write: (client: number, names: readonly string[]) => Promise<unknown>,
): Promise<void> {
  const size = 128;
  const namesFrom = (first: number) =>
    Array.from({ length: Math.min(size, keys - first) }, (_, i) => nameOf(first + i));
  await measureAll({
    clients: 8,
    operations: Math.ceil(keys / size),
    run: (client, n) => write(client, namesFrom(n * size)),
  });
}

/**
 * Fills the stores of stopped pods by copying the first pod's row of key 0 to `keys` keys, which is much faster
 * than writing them.
 */
export async function fillStores(
  [first = '', ...others]: readonly string[],
  keys: number,
  order: FillOrder = 'ring',
): Promise<void> {
  await fillStore(first, keys, order);
  for (const dataDir of others) {
    if (order === 'ring') copyRows(first, dataDir);
    else await fillStore(dataDir, keys, order);
  }
}

/** Ring order is quickest. Random order scatters neighbouring pages over the file, as clients do. */
export type FillOrder = 'ring' | 'random';

function* batchesOf(keys: number, order: FillOrder): Generator<readonly Locator[]> {
  const batches = Map.groupBy(Array.from({ length: keys }).keys(), (n) =>
    Math.floor(order === 'ring' ? locate(n).prefix / (RING_END / ARCS) : n / RANDOM_BATCH),
  );
  for (const [, numbers] of [...batches].toSorted(([a], [b]) => a - b)) {
    const batch = numbers.map(locate);
    yield order === 'ring' ? batch.toSorted((a, b) => a.prefix - b.prefix) : batch;
  }
}

async function fillStore(dataDir: string, keys: number, order: FillOrder): Promise<void> {
  const store = new SqliteStore({ path: join(dataDir, 'store.sqlite'), cacheKiB: 512 * 1024 });
  try {
    const row = store.get('rows', locate(0));
    if (row.kind !== 'found') throw new Error(`the row to copy is ${row.kind}`);
    for (const batch of batchesOf(keys, order)) {
      store.begin();
      for (const at of batch) store.put('rows', at, row.value);
      store.commit();
      // Ctrl-C is handled only between turns of the event loop.
      await setImmediate();
    }
    // Earlier releases can then open the store too.
    store.finishNames();
    // Discard the Merkle trees that the pod saved on shutdown. They lack these rows, and correcting them leaf
    // by leaf would take hours.
    store.begin();
    store.writeMeta('trees', new Uint8Array(0));
    store.commit();
    assert(store.count('rows') >= keys, 'every key has a row');
  } finally {
    store.close();
  }
}

/** Gives a stopped pod the rows of another stopped pod, which is much faster again than `fillStore`. */
function copyRows(fromDataDir: string, toDataDir: string): void {
  const path = join(toDataDir, 'store.sqlite');
  const database = new DatabaseSync(path);
  try {
    database.prepare('ATTACH ? AS source').run(join(fromDataDir, 'store.sqlite'));
    database.exec('PRAGMA main.journal_mode = MEMORY');
    for (const table of ['rows', 'names'])
      database.exec(`DELETE FROM main.${table}; INSERT INTO main.${table} SELECT * FROM source.${table}`);
    // As in `fillStore`, the saved Merkle trees lack these rows. A node takes a missing record for damage.
    database.exec(
      "REPLACE INTO main.meta (name, value) SELECT name, value FROM source.meta WHERE name = 'trees'",
    );
  } finally {
    database.close();
  }
}

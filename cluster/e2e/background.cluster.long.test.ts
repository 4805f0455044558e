import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { QuorumOptions } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { decodeRow } from '@circlet/storage/core/store/row.ts';
import type { Entry } from '@circlet/storage/core/store/store.ts';
import { SqliteStore } from '@circlet/storage/sqlite/sqlite-store.ts';
import { STORE_FILE } from '@circlet/storage/sqlite/store-file.ts';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { circlet } from '../testing/circlet.ts';
import {
  changeStatus,
  checkValues,
  clientAt,
  failureOf,
  nodes,
  preferenceList,
  putValues,
  textAt,
} from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

/**
 * Background recovery on real processes: corrupt files, a cancelled join and full hint storage. The tests
 * share one cluster and run in order.
 */
const KEYS = 1_000;
const STORAGE = ['storage-0', 'storage-1', 'storage-2', 'storage-3'];
const SCRUBBED = 'storage-1';

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  // The pods inherit these: the smallest hint limit, and a transfer rate at which a move takes seconds.
  vi.stubEnv('CIRCLET_HINT_MIB_MAX', '1');
  vi.stubEnv('CIRCLET_REPAIR_KIB_PER_SECOND', '32');
  cluster = await startLocalCluster({ storage: STORAGE.length, vnodes: 16 });
  url = must(cluster.urls[0], 'a coordinator');
  await untilSucceeds('all serve', () =>
    Promise.all(range(16).map((i) => clientAt(url).put('up', `k${i}`, 'v', { w: 3, pw: 3 }))),
  );
  await putValues(url, KEYS);
});
afterAll(async () => {
  await cluster?.down();
  vi.unstubAllEnvs();
});

function fileOf(name: string): string {
  const { dataDir } = must(
    cluster.layout.storage.find((plan) => plan.name === name),
    `${name} is planned`,
  );
  return join(dataDir, STORE_FILE);
}

/** Returns the rows on a pod's disk. It reads a copy, because a running pod locks its file. */
function rowsOf(name: string, suffixes = ['', '-wal']): readonly Entry[] {
  const dir = mkdtempSync(join(tmpdir(), 'circlet-copy-'));
  try {
    for (const suffix of suffixes)
      if (existsSync(fileOf(name) + suffix)) copyFileSync(fileOf(name) + suffix, join(dir, `copy${suffix}`));
    const store = new SqliteStore({ path: join(dir, 'copy'), cacheKiB: 1024 });
    const rows = store.scan('rows', undefined, 2 * KEYS);
    store.close();
    return rows;
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/**
 * Returns what should be equal across replicas: the state digest of each key, or a marker for a corrupt row.
 */
function contentOf(rows: readonly Entry[]): readonly string[] {
  return rows.map((row) =>
    row.kind === 'corrupt'
      ? `${row.at.prefix} is corrupt`
      : `${row.at.prefix} ${Buffer.from(decodeRow(row.value).digest, 'latin1').toString('hex')}`,
  );
}

/**
 * Flips one bit in every third row, in every copy of the row: split pages hold old copies. Returns the number
 * of rows.
 */
function flipBits(name: string, rows: readonly Entry[]): number {
  const file = readFileSync(fileOf(name));
  let corrupted = 0;
  for (const [i, row] of rows.entries()) {
    if (row.kind === 'corrupt' || i % 3 !== 0) continue;
    const bit = (i * 7_919) % (row.value.length * 8);
    for (let at = file.indexOf(row.value); at >= 0; at = file.indexOf(row.value, at + 1)) {
      const byte = at + (bit >> 3);
      file[byte] = must(file[byte], 'a byte of the row') ^ (1 << (bit & 7));
    }
    corrupted++;
  }
  writeFileSync(fileOf(name), file);
  return corrupted;
}

it("bit flips in one replica's file change no response, and every corrupt row is repaired, even if no client reads it", async () => {
  allowLoggedErrors('row_suspect');
  await cluster.supervisor.stop(SCRUBBED);
  const rows = rowsOf(SCRUBBED);
  const before = contentOf(rows);
  const corrupted = flipBits(SCRUBBED, rows);
  expect(corrupted).toBeGreaterThan(200);
  expect(contentOf(rowsOf(SCRUBBED)).filter((row) => row.endsWith('corrupt'))).toHaveLength(corrupted);
  await cluster.supervisor.start(SCRUBBED);
  await checkValues(url, KEYS / 2);
  await until('every row is restored', async () => contentOf(rowsOf(SCRUBBED)).join() === before.join());
  await checkValues(url, KEYS);
}, 60_000);

/** The WAL file survives a kill, but not a clean stop. */
const walOf = (name: string) => `${fileOf(name)}-wal`;

function flipBit(path: string, at: number): void {
  const file = readFileSync(path);
  file[at] = must(file[at], 'a byte of the file') ^ 4;
  writeFileSync(path, file);
}

it('a pod with a flipped bit in its store header quarantines the file and gets every row back', async () => {
  allowLoggedErrors('store_set_aside', 'disk_not_in_topology');
  const before = contentOf(rowsOf(SCRUBBED));
  await cluster.supervisor.stop(SCRUBBED);
  flipBit(fileOf(SCRUBBED), 18);
  await cluster.supervisor.start(SCRUBBED);
  expect(existsSync(`${fileOf(SCRUBBED)}.damaged`)).toBe(true);
  await until('every row is restored', async () => contentOf(rowsOf(SCRUBBED)).join() === before.join());
  await untilSucceeds('all three owners serve reads', () =>
    Promise.all(range(32).map((i) => textAt(url, 'b', `k${i}`, { r: 3, pr: 3 }))),
  );
}, 60_000);

const move = () => changeStatus(`http://127.0.0.1:${cluster.layout.coordinators[0]?.adminPort}`);

async function ownersOf(key: string): Promise<readonly string[]> {
  return (await preferenceList(url, 'b', key)).slice(0, 3);
}

it('a join that is cancelled during the transfer leaves the owners unchanged, and loses no write acknowledged meanwhile', async () => {
  const before = await Promise.all(range(32).map(async (i) => await ownersOf(`k${i}`)));
  // These make the transfer outlast several reports of its progress.
  for (const i of range(16)) await clientAt(url).put('b', `ballast-${i}`, largeValue(`ballast-${i}`));
  await cluster.supervisor.addStorage('n5');
  const plan = { digest: '', waitsFor: [''] };
  await until('the join can be planned', async () => {
    Object.assign(plan, await circlet(cluster, 'cluster', 'plan', 'join', 'n5'));
    return true;
  });
  expect(plan.waitsFor).toEqual([]);
  const { digest } = plan;
  await circlet(cluster, 'cluster', 'commit', digest, 'join', 'n5');
  const accepted: string[] = [];
  let tried = 0;
  await until('the transfer is under way', async () => {
    const key = `during-${tried++}`;
    if ((await failureOf(clientAt(url).put('b', key, key))) === undefined) accepted.push(key);
    return (await move()).nodes.some(({ left, of }) => left !== null && of !== null && left < of);
  });
  // Otherwise the transfer could end while the command starts.
  process.kill(cluster.pid('n5'), 'SIGSTOP');
  await circlet(cluster, 'cluster', 'cancel');
  // A write that only the new pod held would be lost now.
  await cluster.supervisor.kill('n5');
  await until('nothing moves', async () => (await move()).phase === null);
  await expect(circlet(cluster, 'cluster', 'commit', digest, 'join', 'n5')).rejects.toThrow(
    /started and then cancelled/,
  );
  expect((await nodes(url)).map(({ name }) => name)).toEqual(STORAGE);
  expect(await Promise.all(range(32).map(async (i) => await ownersOf(`k${i}`)))).toEqual(before);
  expect(accepted.length).toBeGreaterThan(0);
  for (const key of accepted) {
    expect(await textAt(url, 'b', key)).toBe(key);
  }
  await checkValues(url, KEYS);
}, 60_000);

it('a fallback at its hint limit rejects further writes, and delivers every hint it accepted when the owners return', async () => {
  // Pick keys that the fourth pod does not own. While the owners are dead, its hints are the only copies.
  const owners = STORAGE.slice(0, 3);
  const keys: string[] = [];
  for (let i = 0; keys.length < 25; i++)
    if ((await ownersOf(`large-${i}`)).every((name) => owners.includes(name))) keys.push(`large-${i}`);
  await Promise.all(owners.map(async (name) => await cluster.supervisor.kill(name)));
  let accepted = 0;
  const put = (quorum: QuorumOptions) => {
    const key = must(keys[accepted], 'the limit is reached before the keys run out');
    // The idempotency key makes all retries one write.
    return clientAt(url).put('b', key, largeValue(key), { ...quorum, idempotencyKey: key });
  };
  await until('the hint storage is full', async () => {
    const error = await failureOf(put({ w: 1 }));
    if (error === undefined) accepted++;
    return error?.code === 'overloaded';
  });
  expect(accepted).toBeGreaterThan(10);
  await Promise.all(owners.map(async (name) => await cluster.supervisor.start(name)));
  await until('the owners have every value', async () => {
    for (const key of keys.slice(0, accepted)) {
      if ((await textAt(url, 'b', key, { r: 3, pr: 3 })) !== largeValue(key))
        throw new Error(`${key} has another value`);
    }
    return true;
  });
  expect(await failureOf(put({ w: 3, pw: 3 }))).toBeUndefined();
}, 60_000);

it('a pod with a flipped bit in its WAL gets every row back', async () => {
  allowLoggedErrors('log_cut_short');
  let keys = KEYS;
  await until('a row is in the WAL only', async () => {
    await putValues(url, keys + 1, keys);
    keys++;
    return rowsOf(SCRUBBED, ['']).length < rowsOf(SCRUBBED).length;
  });
  const before = contentOf(rowsOf(SCRUBBED));
  await cluster.supervisor.kill(SCRUBBED);
  // This byte is in the first frame. Later frames can be left over from before a checkpoint.
  flipBit(walOf(SCRUBBED), 1_000);
  expect(rowsOf(SCRUBBED).length).toBeLessThan(before.length);
  await cluster.supervisor.start(SCRUBBED);
  // The WAL can hold the previous test's MiB of values, whose repair takes 32 s at this cluster's rate.
  await expect.poll(() => contentOf(rowsOf(SCRUBBED)), { timeout: 90_000 }).toEqual(before);
  await checkValues(url, keys);
}, 120_000);

/** About twenty of these values fill a MiB. */
const largeValue = (key: string) => key.padEnd(50_000, '.');
const range = (count: number) => Array.from({ length: count }, (_, i) => i);

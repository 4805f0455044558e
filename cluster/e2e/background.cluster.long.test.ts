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
import { type LocalCluster, startLocalCluster } from '../src/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

/** Three things that go wrong in the background, one after the other in one cluster. */
const KEYS = 1_000;
const STORAGE = ['storage-0', 'storage-1', 'storage-2', 'storage-3'];
const SCRUBBED = 'storage-1';

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  // Pods inherit them. The least room for hints that is any, and a transfer that takes seconds.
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

/** Every row that a pod has on its disk now, also of one that runs: from a copy, as nobody else may open the file. */
function rowsOf(name: string): readonly Entry[] {
  const dir = mkdtempSync(join(tmpdir(), 'circlet-copy-'));
  try {
    for (const suffix of ['', '-wal'])
      if (existsSync(fileOf(name) + suffix)) copyFileSync(fileOf(name) + suffix, join(dir, `copy${suffix}`));
    const store = new SqliteStore({ path: join(dir, 'copy'), cacheKiB: 1024 });
    const rows = store.scan('rows', undefined, 2 * KEYS);
    store.close();
    return rows;
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** What replicas have in common: of each key the digest of its state, or that the row is damaged. */
function contentOf(rows: readonly Entry[]): readonly string[] {
  return rows.map((row) =>
    row.kind === 'corrupt'
      ? `${row.at.prefix} is damaged`
      : `${row.at.prefix} ${Buffer.from(decodeRow(row.value).digest, 'latin1').toString('hex')}`,
  );
}

/** One bit of each third row, wherever the file has it: pages that were split hold old copies. */
function turnBits(name: string, rows: readonly Entry[]): number {
  const file = readFileSync(fileOf(name));
  let damaged = 0;
  for (const [i, row] of rows.entries()) {
    if (row.kind === 'corrupt' || i % 3 !== 0) continue;
    const bit = (i * 7_919) % (row.value.length * 8);
    for (let at = file.indexOf(row.value); at >= 0; at = file.indexOf(row.value, at + 1)) {
      const byte = at + (bit >> 3);
      file[byte] = must(file[byte], 'a byte of the row') ^ (1 << (bit & 7));
    }
    damaged++;
  }
  writeFileSync(fileOf(name), file);
  return damaged;
}

it('bits that turned in the file of one replica change no answer, and every row is whole again without being read', async () => {
  await cluster.supervisor.stop(SCRUBBED);
  const rows = rowsOf(SCRUBBED);
  const before = contentOf(rows);
  const damaged = turnBits(SCRUBBED, rows);
  expect(damaged).toBeGreaterThan(200);
  expect(contentOf(rowsOf(SCRUBBED)).filter((row) => row.endsWith('damaged'))).toHaveLength(damaged);
  await cluster.supervisor.start(SCRUBBED);
  await checkValues(url, KEYS / 2);
  await until('every row is as it was', async () => contentOf(rowsOf(SCRUBBED)).join() === before.join());
  await checkValues(url, KEYS);
}, 60_000);

/** Kept by a pod that is killed, not by one that is stopped. */
const logOf = (name: string) => `${fileOf(name)}-wal`;

function turnBit(path: string, at: number): void {
  const file = readFileSync(path);
  file[at] = must(file[at], 'a byte of the file') ^ 4;
  writeFileSync(path, file);
}

it('a bit that turned in the header of a store costs nothing: all that was in it is there again', async () => {
  const before = contentOf(rowsOf(SCRUBBED));
  await cluster.supervisor.stop(SCRUBBED);
  turnBit(fileOf(SCRUBBED), 18);
  await cluster.supervisor.start(SCRUBBED);
  expect(existsSync(`${fileOf(SCRUBBED)}.damaged`)).toBe(true);
  await until('every row is as it was', async () => contentOf(rowsOf(SCRUBBED)).join() === before.join());
  await untilSucceeds('it is read again', () =>
    Promise.all(range(32).map((i) => textAt(url, 'b', `k${i}`, { r: 3, pr: 3 }))),
  );
}, 60_000);

const move = () => changeStatus(`http://127.0.0.1:${cluster.layout.coordinators[0]?.adminPort}`);

async function ownersOf(key: string): Promise<readonly string[]> {
  return (await preferenceList(url, 'b', key)).slice(0, 3);
}

it('a join that is cancelled while the new pod fetches leaves all as it was, and no write that was taken meanwhile is lost', async () => {
  const before = await Promise.all(range(32).map(async (i) => await ownersOf(`k${i}`)));
  await cluster.supervisor.addStorage('n5');
  const plan = { digest: '', waitsFor: [''] };
  await until('it can be planned', async () => {
    Object.assign(plan, await circlet(cluster, 'cluster', 'plan', 'join', 'n5'));
    return true;
  });
  expect(plan.waitsFor).toEqual([]);
  const { digest } = plan;
  await circlet(cluster, 'cluster', 'commit', digest, 'join', 'n5');
  const taken: string[] = [];
  let tried = 0;
  await until('it is in the middle', async () => {
    const key = `during-${tried++}`;
    if ((await failureOf(clientAt(url).put('b', key, key))) === undefined) taken.push(key);
    return (await move()).nodes.some(({ left, of }) => left !== null && of !== null && left < of);
  });
  await circlet(cluster, 'cluster', 'cancel');
  // What only the new one had would be lost now.
  await cluster.supervisor.kill('n5');
  await until('nothing moves', async () => (await move()).phase === null);
  await expect(circlet(cluster, 'cluster', 'commit', digest, 'join', 'n5')).rejects.toThrow(
    /cancelled since/,
  );
  expect((await nodes(url)).map(({ name }) => name)).toEqual(STORAGE);
  expect(await Promise.all(range(32).map(async (i) => await ownersOf(`k${i}`)))).toEqual(before);
  expect(taken.length).toBeGreaterThan(0);
  for (const key of taken) {
    expect(await textAt(url, 'b', key)).toBe(key);
  }
  await checkValues(url, KEYS);
}, 60_000);

it('a pod whose room for hints is full takes no more, and all that it took is there when the owners are back', async () => {
  // Of keys that it does not own: while the owners are dead, nobody else has what is written.
  const owners = STORAGE.slice(0, 3);
  const keys: string[] = [];
  for (let i = 0; keys.length < 25; i++)
    if ((await ownersOf(`large-${i}`)).every((name) => owners.includes(name))) keys.push(`large-${i}`);
  await Promise.all(owners.map(async (name) => await cluster.supervisor.kill(name)));
  let taken = 0;
  const put = (quorum: QuorumOptions) => {
    const key = must(keys[taken], 'it takes less than all');
    // One write, however often it is asked for.
    return clientAt(url).put('b', key, largeValue(key), { ...quorum, idempotencyKey: key });
  };
  await until('it is full', async () => {
    const error = await failureOf(put({ w: 1 }));
    if (error === undefined) taken++;
    return error?.code === 'overloaded';
  });
  expect(taken).toBeGreaterThan(10);
  await Promise.all(owners.map(async (name) => await cluster.supervisor.start(name)));
  await until('all is with its owners', async () => {
    for (const key of keys.slice(0, taken)) {
      if ((await textAt(url, 'b', key, { r: 3, pr: 3 })) !== largeValue(key))
        throw new Error(`${key} has another value`);
    }
    return true;
  });
  expect(await failureOf(put({ w: 3, pw: 3 }))).toBeUndefined();
}, 60_000);

it('a bit that turned in the log of a store costs nothing either', async () => {
  await putValues(url, KEYS + 100, KEYS);
  const before = contentOf(rowsOf(SCRUBBED));
  await cluster.supervisor.kill(SCRUBBED);
  turnBit(logOf(SCRUBBED), readFileSync(logOf(SCRUBBED)).length >> 1);
  expect(rowsOf(SCRUBBED).length).toBeLessThan(before.length);
  await cluster.supervisor.start(SCRUBBED);
  await until('every row is as it was', async () => contentOf(rowsOf(SCRUBBED)).join() === before.join());
  await checkValues(url, KEYS + 100);
}, 60_000);

/** Some twenty of them fill a MiB. */
const largeValue = (key: string) => key.padEnd(50_000, '.');
const range = (count: number) => Array.from({ length: count }, (_, i) => i);

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { NodeInfo } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { changeStatus, clientAt, nodes, putValues, textAt } from '../testing/client.ts';
import { Load } from '../testing/load.ts';
import { type LocalCluster, startLocalCluster } from '../src/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

const KEYS = 5_000;
const MANY_KEYS = 100_000;

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3 });
  url = cluster.urls[0] ?? '';
  await untilSucceeds('all three serve', () => clientAt(url).put('up', 'k', 'v', { w: 3 }));
  await putValues(url, KEYS);
  await until('all three have all keys', async () => (await keysOn('storage-1')) === KEYS + 1);
});
afterAll(() => cluster.down());

async function node(name: string): Promise<NodeInfo> {
  return must(
    (await nodes(url)).find((of) => of.name === name),
    `${name} is a node`,
  );
}

const keysOn = async (name: string) => (await node(name)).keys;

/** How many keys each of the three has; undefined when they differ. */
async function sameOnAll(): Promise<number | null | undefined> {
  const all = await Promise.all(['storage-0', 'storage-1', 'storage-2'].map(keysOn));
  return new Set(all).size === 1 ? all[0] : undefined;
}

function dataDirOf(name: string): string {
  return must(cluster.layout.storage.find((plan) => plan.name === name)?.dataDir, `${name} is planned`);
}

/** The share of its questions to other owners that is answered, and the bytes that came in this life; undefined before there are any. */
async function fetched(
  name: string,
): Promise<{ readonly share: number; readonly bytes: number } | undefined> {
  const { adminPort } = must(cluster.layout.coordinators[0], 'there is one');
  const { nodes: receivers } = await changeStatus(`http://127.0.0.1:${adminPort}`);
  const { left, of, bytes } = receivers.find((each) => each.name === name) ?? {};
  return of ? { share: 1 - (left ?? of) / of, bytes: bytes ?? 0 } : undefined;
}

async function untilFetched(name: string, share: number) {
  let now: Awaited<ReturnType<typeof fetched>>;
  await until(`${share} of it is there`, async () => {
    now = await fetched(name);
    return (now?.share ?? 0) > share;
  });
  return must(now, 'it was there');
}

/** Reads some hundred keys, evenly, from all three owners. */
async function expectAll(count = KEYS): Promise<void> {
  for (let i = 0; i < count; i += Math.ceil(count / 53)) {
    expect(await textAt(url, 'b', `k${i}`, { r: 3, pr: 3 })).toBe(`value ${i}`);
  }
}

it('a storage pod that lost its disk is whole again by itself, and requests go on meanwhile', async () => {
  const before = await node('storage-1');
  const load = new Load(cluster.urls);
  await cluster.supervisor.kill('storage-1');
  rmSync(dataDirOf('storage-1'), { recursive: true });
  await cluster.supervisor.start('storage-1');
  await until(
    'it has another disk and is active',
    async () => {
      const { id, state } = await node('storage-1');
      return id !== before.id && state === 'active';
    },
    60_000,
  );
  await load.stop();
  await until('all three have all keys', async () => ((await sameOnAll()) ?? 0) > KEYS);
  await load.check();
  await expectAll();
  expect(load.failed).toEqual([]);
  expect(load.asked).toBeGreaterThan(100);
}, 120_000);

it('rows that are gone from a disk come back without a read', async () => {
  await until('all three have the same', async () => (await sameOnAll()) !== undefined);
  const keys = await sameOnAll();
  await cluster.supervisor.stop('storage-2');
  const file = new DatabaseSync(join(dataDirOf('storage-2'), 'store.sqlite'));
  file.exec('DELETE FROM rows WHERE h % 3 = 0');
  file.close();
  await cluster.supervisor.start('storage-2');
  await until('it says that it has fewer', async () => ((await keysOn('storage-2')) ?? 0) < (keys ?? 0));
  // The trees of the clean stop say that the rows are there; the scrub finds that they are not, five hundred a second.
  await until('it has them again', async () => (await keysOn('storage-2')) === keys, 60_000);
  await expectAll();
}, 120_000);

it('a wiped replica of 100,000 keys is whole again, and goes on where it was when it or a source of it dies', async () => {
  await putValues(url, MANY_KEYS, KEYS);
  await cluster.supervisor.kill('storage-1');
  rmSync(dataDirOf('storage-1'), { recursive: true });
  await cluster.supervisor.start('storage-1');
  const first = await untilFetched('storage-1', 1 / 3);
  await cluster.supervisor.kill('storage-1');
  await cluster.supervisor.start('storage-1');
  const second = await untilFetched('storage-1', 2 / 3);
  // It asks about everything again, and is told only what it lacks. Had it begun from nothing, that would be as much for each
  // share as before; half of what had come is what the two differ by at least, whenever they were looked at.
  const fromNothing = (first.bytes * second.share) / first.share;
  expect(second.bytes).toBeLessThan(fromNothing - first.bytes / 2);
  await cluster.supervisor.kill('storage-0');
  await cluster.supervisor.start('storage-0');
  await until('it is active', async () => (await node('storage-1')).state === 'active', 60_000);
  await until('all three have the same', async () => (await sameOnAll()) !== undefined);
  expect(await sameOnAll()).toBeGreaterThan(MANY_KEYS);
  await expectAll(MANY_KEYS);
}, 240_000);

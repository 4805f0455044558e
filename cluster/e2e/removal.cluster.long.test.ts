import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { circletOutput } from '../testing/circlet.ts';
import { nodes, putValues } from '../testing/client.ts';
import { Load } from '../testing/load.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

/** What the manual tells an operator of Kubernetes to do about a pod that is dead, or was killed in its drain. */
const KEYS = 2_000;
const PATIENCE = { timeout: 60_000, interval: 50 };

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  const envOfRole = { storage: { CIRCLET_JOINS_BY_ITSELF: 'true' }, coordinator: {} };
  cluster = await startLocalCluster({ storage: 5, envOfRole });
  [url = ''] = cluster.urls;
  await circletOutput(cluster, 'wait', '--members', '5');
  await putValues(url, KEYS);
});
afterAll(() => cluster.down());

const node = async (name: string) => (await nodes(url)).find((each) => each.name === name);
const dataDirOf = (name: string) => join(cluster.layout.shape.dataDir, name);

async function expectThreeCopies(members: number, keys: number): Promise<void> {
  await circletOutput(cluster, 'wait', '--members', `${members}`, '--for', '1m');
  const copies = async () => (await nodes(url)).reduce((sum, each) => sum + (each.keys ?? 0), 0);
  await expect.poll(copies, PATIENCE).toBe(3 * keys);
}

async function remove(name: string): Promise<void> {
  await expect.poll(() => node(name), PATIENCE).toMatchObject({ status: 'down' });
  const { digest } = JSON.parse(
    await circletOutput(cluster, 'cluster', 'plan', 'remove', name, '-o', 'json'),
  );
  await circletOutput(cluster, 'cluster', 'commit', digest, 'remove', name);
  await circletOutput(cluster, 'cluster', 'watch', '--every', '100ms');
  expect(await node(name)).toBeUndefined();
}

async function killInDrain(name: string): Promise<void> {
  process.kill(cluster.pid(name), 'SIGUSR2');
  await expect.poll(() => node(name), PATIENCE).toMatchObject({ state: 'leaving' });
  await cluster.supervisor.kill(name);
  await expect.poll(() => node(name), PATIENCE).toMatchObject({ status: 'down' });
  expect(existsSync(join(dataDirOf(name), 'has-left'))).toBe(false);
}

it('a node that is killed in its drain finishes the leave when it starts again', async () => {
  await killInDrain('storage-4');
  await cluster.supervisor.start('storage-4');
  await expect.poll(() => existsSync(join(dataDirOf('storage-4'), 'has-left')), PATIENCE).toBe(true);
  await expectThreeCopies(4, KEYS);
}, 120_000);

it('a node that is killed in its drain can be removed, and joins again with an empty disk', async () => {
  await killInDrain('storage-3');
  await remove('storage-3');
  await expectThreeCopies(3, KEYS);
  rmSync(dataDirOf('storage-3'), { recursive: true });
  await cluster.supervisor.start('storage-3');
  await expectThreeCopies(4, KEYS);
}, 120_000);

it('removing a dead node under load restores three copies, and fails no request', async () => {
  await cluster.supervisor.kill('storage-1');
  const load = new Load(cluster.urls);
  onTestFinished(() => load.stop());
  await remove('storage-1');
  await load.stop();
  expect(load.failed).toEqual([]);
  await load.check();
  await expectThreeCopies(3, KEYS + load.keys);
}, 120_000);

import { existsSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { call, nodes, putValues, until } from './http.case.ts';
import { type LocalCluster, startLocalCluster } from './local-cluster.ts';

const KEYS = 500;
const PODS = ['storage-0', 'storage-1', 'storage-2'];

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  // With this flag, a pod that imports node:sqlite fails to start.
  const storage = { CIRCLET_ENGINE: 'memory', NODE_OPTIONS: '--no-experimental-sqlite' };
  cluster = await startLocalCluster({ storage: 3, envOfRole: { storage, coordinator: {} } });
  url = cluster.urls[0] ?? '';
  await until(
    'all three serve',
    async () => (await call('PUT', `${url}/v1/kv/b/up?w=3`, 'v')).status === 204,
  );
});
afterAll(() => cluster.down());

async function members() {
  const response = await fetch(`${url}/v1/cluster/nodes`);
  return ((await response.json()) as { nodes: { name: string; id: string; state: string }[] }).nodes;
}

/** Kills the pods at once, starts them, and waits until each is an active member with a new disk id. */
async function restart(names: readonly string[]): Promise<void> {
  const oldIds = (await members()).filter(({ name }) => names.includes(name)).map(({ id }) => id);
  await Promise.all(names.map((name) => cluster.supervisor.kill(name)));
  await Promise.all(names.map((name) => cluster.supervisor.start(name)));
  await until(
    `${names.join(', ')} to be active again`,
    async () => (await members()).every(({ id, state }) => state === 'active' && !oldIds.includes(id)),
    60_000,
  );
}

it('a restarted memory pod is refilled, and never reuses a dot', async () => {
  await putValues(url, KEYS);
  await restart(['storage-1']);
  await until('each pod has every key', async () =>
    (await nodes(url)).every(({ keys }) => keys === KEYS + 1),
  );
  // The restarted pod issues the dots of about a third of these keys. A write with the dot of the earlier one would be dropped as a repeat.
  for (let i = 0; i < 40; i++) {
    const key = `${url}/v1/kv/b/k${i}`;
    expect((await call('PUT', `${key}?w=3`, 'later')).status).toBe(204);
    const { status, body } = await call('GET', `${key}?r=3`);
    expect([status, body.includes(`value ${i}`), body.includes('later')]).toEqual([300, true, true]);
  }
});

it('a cluster whose memory pods all restart at once comes back empty, and has written no data directory', async () => {
  await restart(PODS);
  await until('the key is gone', async () => (await call('GET', `${url}/v1/kv/b/up`)).status === 404);
  expect((await call('PUT', `${url}/v1/kv/b/up`, 'again')).status).toBe(204);
  expect(cluster.layout.storage.map(({ dataDir }) => existsSync(dataDir))).toEqual([false, false, false]);
});

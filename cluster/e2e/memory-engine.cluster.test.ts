import { existsSync } from 'node:fs';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { clientAt, nodes, putValues, textsOf } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

const KEYS = 40;
const PODS = ['storage-0', 'storage-1', 'storage-2'];

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  // With this flag, a pod that imports node:sqlite fails to start.
  const storage = { CIRCLET_ENGINE: 'memory', NODE_OPTIONS: '--no-experimental-sqlite' };
  cluster = await startLocalCluster({ vnodes: 16, envOfRole: { storage, coordinator: {} } });
  url = cluster.urls[0] ?? '';
  await untilSucceeds('all three serve', () => clientAt(url).put('b', 'up', 'v', { w: 3 }));
});
afterAll(() => cluster.down());

/** Kills the pods at once, starts them, and waits until each is an active member with a new disk id. */
async function restart(names: readonly string[]): Promise<void> {
  const oldIds = (await nodes(url)).filter(({ name }) => names.includes(name)).map(({ id }) => id);
  await Promise.all(names.map((name) => cluster.supervisor.kill(name)));
  await Promise.all(names.map((name) => cluster.supervisor.start(name)));
  await until(
    `${names.join(', ')} to be active again`,
    async () => (await nodes(url)).every(({ id, state }) => state === 'active' && !oldIds.includes(id)),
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
  for (let i = 0; i < KEYS; i++) {
    await clientAt(url).put('b', `k${i}`, 'later', { w: 3 });
    expect(textsOf(await clientAt(url).get('b', `k${i}`, { r: 3 })).toSorted()).toEqual([
      'later',
      `value ${i}`,
    ]);
  }
});

it('a cluster whose memory pods all restart at once comes back empty, and has written no data directory', async () => {
  allowLoggedErrors('topology_replaced');
  await restart(PODS);
  await until('the key is gone', async () => (await clientAt(url).get('b', 'up')).siblings.length === 0);
  await clientAt(url).put('b', 'up', 'again');
  expect(cluster.layout.storage.map(({ dataDir }) => existsSync(dataDir))).toEqual([false, false, false]);
});

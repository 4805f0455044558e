import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { peakMiB } from './cpu.ts';
import { fillStore, nameOf } from './filled-store.ts';
import { Client, measure } from './load.ts';

/** The memory budgets of the pods, converted from MB to MiB. */
const STORAGE_MIB = 400e6 / 2 ** 20;
const COORDINATOR_MIB = 200e6 / 2 ** 20;
const KEYS = 1_000_000;
const CLIENTS = 64;

let cluster: LocalCluster;
beforeAll(async () => {
  // As on a read-only file system, each pod compiles its own sources. That costs a coordinator 26 MB.
  vi.stubEnv('NODE_DISABLE_COMPILE_CACHE', '1');
  cluster = await startLocalCluster({ storage: 3 });
});
afterAll(() => cluster.down());

it('a storage pod with 1,000,000 keys of 256 B stays under 400 MB, a coordinator with 64 clients under 200 MB', {
  timeout: 480_000,
}, async () => {
  const client = new Client(cluster.urls, CLIENTS);
  const path = (n: number) => `/v1/kv/bench/${nameOf(n)}`;
  const random = () => Math.floor(Math.random() * KEYS);
  const value = Buffer.alloc(256, 7);
  try {
    const isOnAllOwners = async () => (await client.request(0, 'GET', `${path(0)}?r=all`)).status === 200;
    await client.request(0, 'PUT', path(0), value);
    await until('every owner has the row to copy', isOnAllOwners);
    const [storage] = cluster.layout.storage;
    if (storage === undefined) throw new Error('there is no storage pod');
    await cluster.supervisor.stop(storage.name);
    expect(await fillStore(storage.dataDir, KEYS)).toBeGreaterThanOrEqual(KEYS);
    await cluster.supervisor.start(storage.name);
    await until('every owner responds again', isOnAllOwners);

    // Each read finds the row on one owner and repairs the other two. Every second operation then overwrites
    // it.
    const run = async (number: number, n: number): Promise<void> => {
      const keyPath = path(random());
      const got = await client.request(number, 'GET', `${keyPath}?r=all`);
      if (got.status !== 200 || !got.body.equals(value)) throw new Error(`GET ${got.status}`);
      if (n % 2 === 0) return;
      const context = String(got.headers['circlet-context']);
      const put = await client.request(number, 'PUT', keyPath, value, { 'circlet-context': context });
      if (put.status !== 204) throw new Error(`PUT ${put.status}`);
    };
    const { operations, errors } = await measure({
      name: 'mixed',
      clients: CLIENTS,
      operations: 50_000,
      run,
      servers: {},
    });
    const [coordinator] = cluster.layout.coordinators;
    const storageMiB = peakMiB(cluster.pid(storage.name));
    const coordinatorMiB = peakMiB(cluster.pid(coordinator?.name ?? ''));
    process.stdout.write(
      `${KEYS} keys, ${CLIENTS} clients, ${operations} operations: peak storage ${storageMiB.toFixed(0)} MiB, coordinator ${coordinatorMiB.toFixed(0)} MiB\n`,
    );
    expect(errors).toBe(0);
    expect(storageMiB).toBeLessThan(STORAGE_MIB);
    expect(coordinatorMiB).toBeLessThan(COORDINATOR_MIB);
  } finally {
    await client.close();
  }
});

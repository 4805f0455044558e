import { randomInt } from 'node:crypto';
import { expect, it } from 'vitest';
import { BenchCluster } from './runner/cluster.ts';
import { peakMiB } from './runner/cpu.ts';
import { measureAll } from './runner/load.ts';
import { print } from './runner/report.ts';

/** The memory budgets of the pods, converted from MB to MiB. */
const STORAGE_MIB = 400e6 / 2 ** 20;
const COORDINATOR_MIB = 200e6 / 2 ** 20;
const KEYS = 1_000_000;
const CLIENTS = 64;

it('a storage node with 1,000,000 keys of 256 B stays under 400 MB, a coordinator with 64 clients under 200 MB', {
  timeout: 480_000,
}, async () => {
  // As on a read-only file system, each pod compiles its own sources. That costs a coordinator 26 MB.
  await using cluster = await BenchCluster.start(CLIENTS, { env: { NODE_DISABLE_COMPILE_CACHE: '1' } });
  const value = Buffer.alloc(256, 7);
  await cluster.copyToKeys(KEYS, value, 1);
  // Each read finds the row on one owner and repairs the other two. Every second operation then overwrites it.
  const run = async (client: number, n: number) => {
    // Each client has its own keys, because concurrent writes of one key would leave siblings.
    const key = randomInt(KEYS / CLIENTS) * CLIENTS + client;
    const { body, headers } = await cluster.get(client, key, '?r=all');
    if (!body.equals(value)) throw new Error(`key ${key} has another value`);
    if (n % 2 === 0) return;
    cluster.contexts.set(key, String(headers['circlet-context']));
    await cluster.put(client, key, value);
  };
  await measureAll({ clients: CLIENTS, operations: 50_000, run });
  const storageMiB = peakMiB(cluster.local.pid('storage-0'));
  const coordinatorMiB = peakMiB(cluster.local.pid('coordinator-0'));
  print(`peak storage ${storageMiB.toFixed(0)} MiB, coordinator ${coordinatorMiB.toFixed(0)} MiB`);
  expect(storageMiB).toBeLessThan(STORAGE_MIB);
  expect(coordinatorMiB).toBeLessThan(COORDINATOR_MIB);
});

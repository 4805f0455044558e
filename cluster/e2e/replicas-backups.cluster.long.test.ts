// @rule 38
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { assert, must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { planLayout } from '../src/layout.ts';
import { findNatsServer } from '../src/nats-server.ts';
import { Supervisor } from '../src/supervisor.ts';
import { change } from '../testing/changes.ts';
import { circlet, circletOutput } from '../testing/circlet.ts';
import { clientAt, nodes, putValues, textsOf } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

allowLoggedErrors('disk_not_in_topology', 'majority_lost');

const KEYS = 500;
const NAMES = Array.from({ length: 5 }, (_, i) => `storage-${i}`);

let cluster: LocalCluster;
let url: string;
/** The time of a cluster backup with N=3, and an export from that time. */
let time: string;
let backedUp: string;

const inData = (...path: readonly string[]) => join(cluster.layout.shape.dataDir, ...path);
const exported = (...flags: readonly string[]) => circletOutput(cluster, 'export', 'b', ...flags);
const untilHealthy = () => circletOutput(cluster, 'wait', '--members', '5');
const replicasNow = async () => (await clientAt(url).cluster()).replicas;

async function overwrite(key: string, value: string | undefined): Promise<void> {
  const client = clientAt(url);
  const { context } = await client.get('b', key);
  await (value === undefined
    ? client.delete('b', key, { context })
    : client.put('b', key, value, { context }));
}

/** Stops all processes, and gives them this `--replicas` for their next start. */
async function configure(replicas: number | undefined): Promise<void> {
  await cluster.supervisor.down();
  const envOfRole = { storage: { CIRCLET_REPLICAS: String(replicas ?? '') }, coordinator: {} };
  const layout = await planLayout({ ...cluster.layout.shape, envOfRole });
  const supervisor = new Supervisor(layout, must(findNatsServer(), 'nats-server'));
  cluster = { ...cluster, layout, supervisor };
}

/** Reads each key until a read succeeds, which it cannot before the key's owners have compared their data. */
async function keysNotFoundAtFirst(): Promise<readonly string[]> {
  let left = Array.from({ length: KEYS }, (_, i) => `k${i}`);
  const absent: string[] = [];
  const readLeft = async () => {
    const reads = await clientAt(url).batch(left.map((key) => ({ op: 'get' as const, bucket: 'b', key })));
    left = left.filter((key, i) => {
      const read = must(reads[i], 'each get has a result');
      if (!(read instanceof Error) && textsOf(read).length === 0) absent.push(key);
      return read instanceof Error;
    });
    return left.length === 0;
  };
  await until('every key has been read', readLeft, 60_000);
  return absent;
}

async function restore(name: string, backup: string): Promise<void> {
  rmSync(inData(name), { recursive: true });
  await cluster.supervisor.restore(name, inData('backups', backup));
}

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 5, replicas: 3, vnodes: 64 });
  url = must(cluster.urls[0], 'a coordinator');
  await untilHealthy();
  await putValues(url, KEYS);
  await overwrite('k0', undefined);
  await connect({ url }).atomic('b').increment('count', 7);
  backedUp = await exported();
  assert(backedUp.trim().split('\n').length === KEYS, 'the export has all keys');
  const args = ['backup', '--all'];
  time = (await circlet<{ backups: [{ name: string }] }>(cluster, ...args)).backups[0].name;
}, 120_000);
afterAll(async () => {
  await cluster.supervisor.down();
  await cluster.down();
});

it.each([5, 2])(
  'a node rejoins from a backup with N=3 after a change to N=%i, and undoes no write or delete',
  async (replicas) => {
    await change(cluster, { verb: 'replicas', replicas });
    for (let i = 0; i < 20; i++) await overwrite(`k${50 * replicas + i}`, i % 2 === 0 ? 'newer' : undefined);
    await connect({ url }).atomic('b').increment('count', 1);
    const expected = await exported();
    await cluster.supervisor.kill('storage-1');
    await restore('storage-1', `storage-1-${time}`);
    await cluster.supervisor.start('storage-1');
    await untilHealthy();
    // This comes before the export, which could repair a missing row. The one more is the atomic key.
    const rows = async () => (await nodes(url)).reduce((sum, { keys }) => sum + (keys ?? 0), 0);
    await expect.poll(rows, { timeout: 60_000 }).toBe(replicas * (KEYS + 1));
    expect(await exported('--r', 'all')).toBe(expected);
  },
  180_000,
);

it('after a change of N, founders restart with the old --replicas and warn, or with the new one', async () => {
  await change(cluster, { verb: 'replicas', replicas: 4 });
  const expected = await exported();
  const warnings = () =>
    readFileSync(inData('logs/storage-0.log'), 'utf8').split('the cluster has N=4').length - 1;
  for (const setting of [3, 4]) {
    await configure(setting);
    await cluster.supervisor.up();
    await untilHealthy();
    expect(await replicasNow()).toBe(4);
    expect(warnings()).toBe(1);
    expect(await exported()).toBe(expected);
  }
}, 180_000);

it.each([
  [1, 'the cluster backup'],
  [5, 'the cluster backup'],
  [5, 'its own part'],
])(
  'a backup with N=3 founds a cluster with N=%i that hides no key, if each node restores %s',
  async (replicas, what) => {
    await configure(replicas);
    for (const name of NAMES) await restore(name, what === 'its own part' ? `${name}-${time}` : time);
    const [hidden] = await Promise.all([keysNotFoundAtFirst(), cluster.supervisor.up()]);
    expect(hidden).toEqual(['k0']);
    await untilHealthy();
    expect(await exported()).toBe(backedUp);
    expect(await replicasNow()).toBe(replicas);
  },
  180_000,
);

it('founders without --replicas take N from the backup', async () => {
  await change(cluster, { verb: 'replicas', replicas: 2 });
  const { backups } = await circlet<{ backups: { name: string }[] }>(cluster, 'backup', '--all');
  await configure(undefined);
  for (const name of NAMES) await restore(name, must(backups.at(-1), 'the new backup').name);
  await cluster.supervisor.up();
  await untilHealthy();
  expect(await replicasNow()).toBe(2);
  expect(await exported()).toEqual(backedUp);
}, 180_000);

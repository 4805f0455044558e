import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { change } from '../testing/changes.ts';
import { circlet, circletOutput } from '../testing/circlet.ts';
import { clientAt, nodes, putValues, textAt } from '../testing/client.ts';
import { Load } from '../testing/load.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

const KEYS = 2_000;
/** The share of requests that may fail during a membership change. */
const ERRORS_SHARE_MAX = 0.01;

let cluster: LocalCluster;
let url: string;
let load: Load;

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3, coordinators: 2, vnodes: 64 });
  url = cluster.urls[0] ?? '';
  await untilSucceeds('all three serve', () => clientAt(url).put('up', 'k', 'v', { w: 3 }));
  await putValues(url, KEYS);
  load = new Load(cluster.urls);
});
afterAll(async () => {
  await load?.stop();
  await cluster?.down();
});

async function members(): Promise<readonly string[]> {
  return (await nodes(url)).map(({ name }) => name);
}

async function epochNow(): Promise<number> {
  return (await clientAt(url).cluster()).epoch;
}

async function expectAll(): Promise<void> {
  for (let i = 0; i < KEYS; i += 37) {
    const value = await textAt(url, 'b', `k${i}`, { r: 3, pr: 3 });
    if (value !== `value ${i}`) throw new Error(`k${i} is read as ${value}`);
  }
  await load.check();
}

/** Throws if more than 1 % of the requests since the given counts have failed. */
function expectFewFailures(failedBefore: number, sentBefore: number): void {
  const failed = load.failed.slice(failedBefore);
  const sent = load.sent - sentBefore;
  if (sent < 100 || failed.length > ERRORS_SHARE_MAX * sent)
    throw new Error(`${failed.length} of ${sent} failed: ${failed.slice(0, 5).join(', ')}`);
}

it('two pods join under load while a member is killed and restarted: nothing is lost and under 1 % of requests fail', async () => {
  const before = [load.failed.length, load.sent] as const;
  for (const name of ['n4', 'n5']) await cluster.supervisor.addStorage(name);
  await change(cluster, { verb: 'join', names: ['n4', 'n5'] }, async () => {
    await cluster.supervisor.kill('storage-1');
    await cluster.supervisor.start('storage-1');
  });
  expect(await members()).toEqual(['n4', 'n5', 'storage-0', 'storage-1', 'storage-2']);
  expectFewFailures(...before);
  await expectAll();
}, 180_000);

it('an operator plans, commits and watches a weight change to its end, and nothing is lost', async () => {
  const heavier = ['weight', 'n4=2'];
  const { digest } = await circlet<{ digest: string }>(cluster, 'cluster', 'plan', ...heavier);
  await circlet(cluster, 'cluster', 'commit', digest, ...heavier);
  const seen = await circletOutput(cluster, 'cluster', 'watch', '--every', '100ms');
  expect(seen).toMatch(/\bn4\b/);
  expect(seen).toMatch(/no move is under way\n$/);
  await expectAll();
}, 180_000);

it('a restart moves no data, and a drained pod leaves the cluster and exits without losing any', async () => {
  const before = [load.failed.length, load.sent] as const;
  const epoch = await epochNow();
  await cluster.supervisor.stop('storage-2');
  await cluster.supervisor.start('storage-2');
  expect(await epochNow()).toBe(epoch);
  // Rejects unless the pod exits with 0.
  await cluster.supervisor.drain('n5');
  expect(await members()).toEqual(['n4', 'storage-0', 'storage-1', 'storage-2']);
  expectFewFailures(...before);
  await expectAll();
}, 180_000);

it('a member leaves and hands over its data although NATS and a coordinator are killed meanwhile', async () => {
  const pid = cluster.supervisor.pidOf('storage-0');
  const store = join(must(cluster.layout.storage[0], 'there are three').dataDir, 'store.sqlite');
  expect(existsSync(store)).toBe(true);
  await change(cluster, { verb: 'leave', names: ['storage-0'] }, async () => {
    for (const name of ['nats-0', 'coordinator-1']) await cluster.supervisor.kill(name);
    for (const name of ['nats-0', 'coordinator-1']) await cluster.supervisor.start(name);
  });
  expect(await members()).toEqual(['n4', 'storage-1', 'storage-2']);
  await until('the pod has exited', () => Promise.resolve(!cluster.supervisor.pids().includes(pid)));
  expect(existsSync(store)).toBe(false);
  await expectAll();
}, 180_000);

it('a permanently dead pod is replaced by an empty one, which is refilled from the other owners', async () => {
  await cluster.supervisor.kill('storage-2');
  const before = [load.failed.length, load.sent] as const;
  await cluster.supervisor.addStorage('n6');
  await until('the pod is reported down', async () => {
    return (await nodes(url)).some(({ name, status }) => name === 'storage-2' && status === 'down');
  });
  await change(cluster, { verb: 'replace', names: ['storage-2', 'n6'] });
  await until('the new pod is one of three members', async () => {
    const now = await members();
    return now.join() === 'n4,n6,storage-1';
  });
  expectFewFailures(...before);
  await until('the new pod serves every value', async () => {
    await expectAll();
    return true;
  });
}, 180_000);

it('two of five pods leave at once under load: nothing is lost and under 1 % of requests fail', async () => {
  for (const name of ['n7', 'n8']) await cluster.supervisor.addStorage(name);
  await change(cluster, { verb: 'join', names: ['n7', 'n8'] });
  const before = [load.failed.length, load.sent] as const;
  const names = ['n4', 'storage-1'];
  const pids = names.map((name) => cluster.pid(name));
  await change(cluster, { verb: 'leave', names });
  await until('both pods have exited', () =>
    Promise.resolve(!cluster.pids().some((pid) => pids.includes(pid))),
  );
  expect(await members()).toEqual(['n6', 'n7', 'n8']);
  expectFewFailures(...before);
  await expectAll();
}, 180_000);

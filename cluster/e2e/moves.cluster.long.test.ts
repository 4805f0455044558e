import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { circlet, circletSays } from '../testing/circlet.ts';
import { changeStatus, clientAt, nodes, putValues, textAt } from '../testing/client.ts';
import { Load } from '../testing/load.ts';
import { type LocalCluster, startLocalCluster } from '../src/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

const KEYS = 2_000;
/** Of what is asked while members come and go, and of what is asked before. */
const ERRORS_SHARE_MAX = 0.01;

let cluster: LocalCluster;
let url: string;
let admin: string;
let load: Load;

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3, coordinators: 2, vnodes: 64 });
  url = cluster.urls[0] ?? '';
  admin = `http://127.0.0.1:${must(cluster.layout.coordinators[0], 'there is one').adminPort}`;
  await untilSucceeds('all three serve', () => clientAt(url).put('up', 'k', 'v', { w: 3 }));
  await putValues(url, KEYS);
  load = new Load(cluster.urls);
});
afterAll(async () => {
  await load?.stop();
  await cluster?.down();
});

interface Planned {
  readonly status: string;
  readonly digest: string;
}

async function post(path: string, body: unknown): Promise<Planned> {
  const headers = { 'content-type': 'application/json' };
  // The coordinator waits up to ten seconds for a member.
  const answer = await clientAt(admin).request({
    method: 'POST',
    path,
    headers,
    body: JSON.stringify(body),
    timeoutMs: 25_000,
  });
  return JSON.parse(Buffer.from(answer.body).toString()) as Planned;
}

/** Plans the change, has it chosen, and waits until it is done; `meanwhile` as soon as it has begun. */
async function change(what: object, meanwhile: () => Promise<void> = async () => {}): Promise<void> {
  let planned: Planned | undefined;
  await until('it can be planned', async () => {
    planned = await post('/v1/changes', what);
    return true;
  });
  const { digest } = must(planned, 'it was planned');
  await until('it is chosen', async () => (await post(`/v1/changes/${digest}`, what)).status === 'chosen');
  await meanwhile();
  await until('it is done', async () => (await changeStatus(admin)).phase === null, 120_000);
}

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

/** Not more than one request in a hundred has failed since. */
function expectFew(failedBefore: number, askedBefore: number): void {
  const failed = load.failed.slice(failedBefore);
  const asked = load.asked - askedBefore;
  if (asked < 100 || failed.length > ERRORS_SHARE_MAX * asked)
    throw new Error(`${failed.length} of ${asked} failed: ${failed.slice(0, 5).join(', ')}`);
}

it('two pods join three, of which one is killed meanwhile, under a load: nothing is lost and hardly anything fails', async () => {
  const before = [load.failed.length, load.asked] as const;
  for (const name of ['n4', 'n5']) await cluster.supervisor.addStorage(name);
  await change({ verb: 'join', names: ['n4', 'n5'] }, async () => {
    await cluster.supervisor.kill('storage-1');
    await cluster.supervisor.start('storage-1');
  });
  expect(await members()).toEqual(['n4', 'n5', 'storage-0', 'storage-1', 'storage-2']);
  expectFew(...before);
  await expectAll();
}, 180_000);

it('one that gets more weight is given more, and an operator sees it from the plan to the end', async () => {
  const heavier = ['weight', 'n4=2'];
  const { digest } = await circlet<{ digest: string }>(cluster, 'cluster', 'plan', ...heavier);
  await circlet(cluster, 'cluster', 'commit', digest, ...heavier);
  const seen = await circletSays(cluster, 'cluster', 'watch', '--every', '100ms');
  expect(seen).toMatch(/\bn4\b/);
  expect(seen).toMatch(/no move is under way\n$/);
  await expectAll();
}, 180_000);

it('one of five is drained: it leaves, ends by itself, and nothing is lost; one that only restarts moves nothing', async () => {
  const before = [load.failed.length, load.asked] as const;
  const epoch = await epochNow();
  await cluster.supervisor.stop('storage-2');
  await cluster.supervisor.start('storage-2');
  expect(await epochNow()).toBe(epoch);
  // Rejects unless it ends with 0.
  await cluster.supervisor.drain('n5');
  expect(await members()).toEqual(['n4', 'storage-0', 'storage-1', 'storage-2']);
  expectFew(...before);
  await expectAll();
}, 180_000);

it('one of four leaves, though the bus and a coordinator die meanwhile, and what it had is with those who stay', async () => {
  const pid = cluster.supervisor.pidOf('storage-0');
  const store = join(must(cluster.layout.storage[0], 'there are three').dataDir, 'store.sqlite');
  expect(existsSync(store)).toBe(true);
  await change({ verb: 'leave', names: ['storage-0'] }, async () => {
    for (const name of ['nats-0', 'coordinator-1']) await cluster.supervisor.kill(name);
    for (const name of ['nats-0', 'coordinator-1']) await cluster.supervisor.start(name);
  });
  expect(await members()).toEqual(['n4', 'storage-1', 'storage-2']);
  await until('it has ended', () => Promise.resolve(!cluster.supervisor.pids().includes(pid)));
  expect(existsSync(store)).toBe(false);
  await expectAll();
}, 180_000);

it('one that is dead for good is replaced by an empty one, which is filled from the others', async () => {
  await cluster.supervisor.kill('storage-2');
  const before = [load.failed.length, load.asked] as const;
  await cluster.supervisor.addStorage('n6');
  await until('it is seen to be dead', async () => {
    return (await nodes(url)).some(({ name, status }) => name === 'storage-2' && status === 'down');
  });
  await change({ verb: 'replace', names: ['storage-2', 'n6'] });
  await until('it is one of three', async () => {
    const now = await members();
    return now.join() === 'n4,n6,storage-1';
  });
  expectFew(...before);
  await until('it is as good as the others', async () => {
    await expectAll();
    return true;
  });
}, 180_000);

it('two of five leave at once, under a load: nothing is lost and hardly anything fails', async () => {
  for (const name of ['n7', 'n8']) await cluster.supervisor.addStorage(name);
  await change({ verb: 'join', names: ['n7', 'n8'] });
  const before = [load.failed.length, load.asked] as const;
  const names = ['n4', 'storage-1'];
  const pids = names.map((name) => cluster.pid(name));
  await change({ verb: 'leave', names });
  await until('both have ended', () => Promise.resolve(!cluster.pids().some((pid) => pids.includes(pid))));
  expect(await members()).toEqual(['n6', 'n7', 'n8']);
  expectFew(...before);
  await expectAll();
}, 180_000);

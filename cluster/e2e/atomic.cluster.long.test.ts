import { execFile } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type AtomicCall, increment, RetryingCaller, send } from '../testing/atomic-http.ts';
import { circletOutput } from '../testing/circlet.ts';
import { nodes } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { freeze, kill, type ProcessFault } from '../testing/process-faults.ts';
import { until } from '../testing/until.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

const CLIENTS = 64;
const STORAGE = ['storage-0', 'storage-1', 'storage-2'];
const COORDINATORS = ['coordinator-0', 'coordinator-1'];
const NATS = ['nats-0', 'nats-1', 'nats-2'];
const CLI = join(import.meta.dirname, '../../cli/bin/circlet.mjs');

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3, coordinators: 2, nats: 3 });
  url = must(cluster.urls[0], 'a coordinator');
});
afterAll(() => cluster.down());

const call = (request: AtomicCall) => new RetryingCaller(cluster.urls, 0).send(request);
const get = (key: string) => call({ method: 'GET', key });
const numbers = (length: number) => Array.from({ length }, (_, i) => i);

/** Clients that each increment one counter in a loop, and retry every increment until it is acknowledged. */
function startIncrements(key: string) {
  const acknowledged: { count: number; revision: bigint; highestAtStart: number }[] = [];
  const clients = numbers(CLIENTS).map((i) => ({ caller: new RetryingCaller(cluster.urls, i), done: 0 }));
  const over = new AbortController();
  let highest = 0;
  const finished = Promise.all(
    clients.map(async (client, i) => {
      for (; !over.signal.aborted; client.done++) {
        const highestAtStart = highest;
        const { status, text, revision } = await client.caller.send(increment(key, `c${i}`, client.done));
        if (status !== 200) throw new Error(`an increment got ${status}: ${text}`);
        const { counter: count } = JSON.parse(text) as { readonly counter: number };
        acknowledged.push({ count, revision, highestAtStart });
        highest = Math.max(highest, count);
      }
    }),
  );
  /** Waits until every client has added `more` to a measure, and rejects early if a client fails. */
  const untilEach = async (what: string, measure: (client: (typeof clients)[0]) => number, more: number) => {
    const goals = clients.map((client) => ({ client, goal: measure(client) + more }));
    const isMet = async () => goals.every(({ client, goal }) => measure(client) >= goal);
    await Promise.race([finished, until(`every client ${what}`, isMet)]);
  };
  const stop = async () => {
    over.abort();
    await finished;
    return acknowledged;
  };
  onTestFinished(() => over.abort());
  return {
    // The first of the two may have been applied before the wait began.
    untilEachSucceeds: (when: string) => untilEach(`increments ${when}`, ({ done }) => done, 2),
    untilEachFails: (when: string) => untilEach(`fails ${when}`, ({ caller }) => caller.failures.length, 1),
    retries: () => clients.reduce((sum, { caller }) => sum + caller.failures.length, 0),
    stop,
  };
}

it('a counter equals its acknowledged increments after nodes, a coordinator and NATS are killed and frozen', async () => {
  const load = startIncrements('counters/hot');
  await load.untilEachSucceeds('at first');
  for (const fault of [kill, freeze]) {
    // Each node has a turn, so the key's lead is among the victims.
    for (const victim of [...STORAGE, 'coordinator-1', 'nats-0']) {
      const end = await fault(cluster, victim);
      await load.untilEachSucceeds(`without ${victim}`);
      await end();
    }
    for (const victims of [STORAGE.slice(1), NATS]) {
      const end = await fault(cluster, ...victims);
      await load.untilEachFails(`without ${victims.join(', ')}`);
      await end();
      await load.untilEachSucceeds(`after ${victims.join(', ')} are back`);
    }
  }
  const acknowledged = (await load.stop()).toSorted((a, b) => a.count - b.count);
  process.stdout.write(`${acknowledged.length} increments, ${load.retries()} retries\n`);

  expect((await get('counters/hot')).text).toBe(String(acknowledged.length));
  expect(acknowledged.filter(({ count }, i) => count !== i + 1).slice(0, 5)).toEqual([]);
  expect(acknowledged.filter(({ count, highestAtStart }) => count <= highestAtStart)).toEqual([]);
  expect(acknowledged.filter(({ revision }, i) => revision <= (acknowledged[i - 1]?.revision ?? 0n))).toEqual(
    [],
  );
});

it('each of 1,000 contested names has exactly one winner, although a node is killed meanwhile', async () => {
  const CONTENDERS = 4;
  const names = numbers(1_000).values();
  const wrong: string[] = [];
  let restart: ReturnType<ProcessFault> | undefined;
  const claim = (key: string, contender: number) =>
    new RetryingCaller(cluster.urls, contender).send({
      method: 'PUT',
      key,
      headers: { 'if-none-match': '*', 'idempotency-key': `contender-${contender}` },
      body: String(contender),
    });
  const contest = async () => {
    for (const name of names) {
      if (name === 500) restart = kill(cluster, 'storage-1');
      const key = `names/n${name}`;
      const statuses = (await Promise.all(numbers(CONTENDERS).map((i) => claim(key, i)))).map(
        (r) => r.status,
      );
      const { text: holder } = await get(key);
      const expected = numbers(CONTENDERS).map((i) => (String(i) === holder ? 204 : 412));
      if (!statuses.includes(204) || statuses.join() !== expected.join())
        wrong.push(`${key}: responses ${statuses.join()}, value ${holder}`);
    }
  };
  await Promise.all(numbers(CLIENTS / CONTENDERS).map(contest));
  await (await must(restart, 'a node was killed'))();
  expect(wrong).toEqual([]);
});

it('without a majority of the owners every request gets 503, and no write takes effect later', async () => {
  const key = 'minority/k';
  const { etag } = await call({ method: 'PUT', key, body: '7' });
  const restart = await kill(cluster, 'storage-0', 'storage-1');
  await until('both nodes are seen to be gone', async () =>
    (await nodes(url)).every(({ name, status }) => (name === 'storage-2') === (status === 'alive')),
  );
  const requests: readonly AtomicCall[] = [
    { method: 'GET', key },
    { method: 'GET', key: 'minority/absent' },
    { method: 'PUT', key, body: '0' },
    { method: 'PUT', key, body: '0', headers: { 'if-none-match': '*' } },
    { method: 'DELETE', key },
    increment(key, 'writer', 1),
  ];
  const replies = await Promise.all(requests.map((request) => send(url, request)));
  await restart();
  expect(replies.map(({ status, text }) => [status, (JSON.parse(text) as { code: string }).code])).toEqual(
    requests.map(() => [503, 'quorum_unavailable']),
  );
  expect(await get(key)).toMatchObject({ status: 200, text: '7', etag });
});

/** Writes a value, a deleted key and a counter, and returns a check that all three are as they were left. */
async function writeSamples(bucket: string): Promise<() => Promise<void>> {
  const [value, deleted, counter] = [`${bucket}/value`, `${bucket}/deleted`, `${bucket}/counter`];
  const { etag, revision } = await call({ method: 'PUT', key: value, body: 'kept' });
  await call({ method: 'PUT', key: deleted, body: 'gone' });
  await call({ method: 'DELETE', key: deleted });
  const first = await call(increment(counter, 'writer', 1));
  return async () => {
    expect(await get(value)).toEqual({ status: 200, text: 'kept', etag, revision });
    expect((await get(deleted)).status).toBe(404);
    // The receipt has survived too, so the retry does not count again.
    expect(await call(increment(counter, 'writer', 1))).toEqual(first);
    expect((await get(counter)).text).toBe('1');
    const next = await call({ method: 'PUT', key: value, body: 'next', headers: { 'if-match': etag ?? '' } });
    expect(next.status).toBe(204);
    expect(next.revision > revision).toBe(true);
    expect((await get(value)).text).toBe('next');
  };
}

async function restoreFromBackup(name: string): Promise<void> {
  const plan = cluster.layout.storage.find((each) => each.name === name);
  rmSync(must(plan, `${name} is planned`).dataDir, { recursive: true });
  await cluster.supervisor.restore(name);
}

async function statusWarnings(): Promise<string> {
  return (await promisify(execFile)(process.execPath, [CLI, 'status', '--url', url])).stderr;
}

it('atomic keys and their receipts survive when every process is killed', async () => {
  const check = await writeSamples('restart');
  await (await kill(cluster, ...STORAGE, ...COORDINATORS, ...NATS))();
  await expect(check()).resolves.toBeUndefined();
});

it('restoring one node from an older backup undoes no write to an atomic key, and causes no warning', async () => {
  allowLoggedErrors('disk_not_in_topology');
  await call({ method: 'PUT', key: 'one/value', body: 'old' });
  await call({ method: 'PUT', key: 'one/deleted', body: 'old' });
  await circletOutput(cluster, 'backup', 'storage-0');
  // Only storage-0 and storage-1 get the newer writes.
  const restartLagging = await kill(cluster, 'storage-2');
  const check = await writeSamples('one');
  await cluster.supervisor.kill('storage-0');
  await restoreFromBackup('storage-0');
  await Promise.all([restartLagging(), cluster.supervisor.start('storage-0')]);
  expect(await statusWarnings()).toBe('');
  const restart = await kill(cluster, 'storage-1');
  await check();
  await restart();
});

it('a cluster founded on backups has the atomic keys as they were backed up, and raises no alarm', async () => {
  const check = await writeSamples('all');
  await circletOutput(cluster, 'backup', '--all');
  await call({ method: 'PUT', key: 'all/value', body: 'after the backups' });
  const restart = await kill(cluster, ...STORAGE, ...COORDINATORS);
  await Promise.all(STORAGE.map(restoreFromBackup));
  await restart();
  await check();
  expect(await statusWarnings()).not.toContain('may have gone back');
  const metrics = await fetch(`http://127.0.0.1:${cluster.layout.storage[0]?.metricsPort}/metrics`);
  expect(await metrics.text()).toMatch(/^circlet_majority_lost_time\S* 0$/m);
});

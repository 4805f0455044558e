import type { QuorumOptions } from '@circlet/client/index.ts';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { circletOutput } from '../testing/circlet.ts';
import { clientAt, failureOf, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

/** The tests share a cluster with one NATS server, and each leaves it whole. */
let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await startLocalCluster({ vnodes: 16 });
});
afterAll(() => cluster.down());

let keys = 0;
/** Resolves to the error of the write, if it has one. */
const put = (quorum: QuorumOptions = {}, url = cluster.urls[0]) =>
  failureOf(clientAt(url).put('b', `k${keys++}`, 'v', quorum));
const untilWhole = () =>
  until('a write reaches every replica', async () => (await put({ w: 'all' })) === undefined);

function pauseNats(ms: number): void {
  const nats = cluster.pid('nats-0');
  process.kill(nats, 'SIGSTOP');
  setTimeout(() => process.kill(nats, 'SIGCONT'), ms);
}

it("a pause of NATS does not fail a coordinator's first write", async () => {
  pauseNats(700);
  expect(await put()).toBeUndefined();
});

it('requests with a timeout of 5 s outlast a pause of 3 s of the only NATS server', async () => {
  await clientAt(cluster.urls[0]).put('b', 'before', 'v');
  pauseNats(3_100);
  const responses = await Promise.all([put(), put({ w: 'all' }), textAt(cluster.urls[0], 'b', 'before')]);
  expect(responses).toEqual([undefined, undefined, 'v']);
});

it('a dead NATS server is reported as bus_down, and writes succeed once the coordinator is ready again', async () => {
  await cluster.supervisor.kill('nats-0');
  await until('a write fails with bus_down', async () => (await put())?.problem?.reason === 'bus_down');
  await expect(circletOutput(cluster, 'status')).rejects.toMatchObject({
    code: 6,
    stderr: expect.stringMatching(/^circlet: Writes fail \(bus_down\)\. [^\n]*NATS[^\n]*\n$/),
  });
  await cluster.supervisor.start('nats-0');
  await until(
    'the coordinator is ready',
    async () => (await fetch(`${cluster.urls[0]}/healthz/ready`)).status === 200,
  );
  expect(await put()).toBeUndefined();
  await untilWhole();
});

it('pods that start while NATS is down respond to probes, report NATS as the cause, and serve once it is up', async () => {
  const { supervisor, layout } = cluster;
  const pods = [layout.coordinators[0]!, layout.storage[0]!];
  for (const name of ['nats-0', ...pods.map((pod) => pod.name)]) await supervisor.kill(name);
  const starts = Promise.allSettled(pods.map(({ name }) => supervisor.start(name)));
  for (const { name, metricsPort } of pods) {
    const get = (path: string) => fetch(`http://127.0.0.1:${metricsPort}${path}`);
    await vi.waitFor(async () => expect((await get('/healthz/live')).status, name).toBe(200), 30_000);
    expect(await (await get('/metrics')).text()).toContain(`circlet_bus_connected{circlet_pod="${name}"} 0`);
    const ready = await get('/healthz/ready');
    expect(ready.status).toBe(503);
    expect(JSON.parse(await ready.text()).checks.bus).toBe('not connected to NATS');
  }
  expect(await put()).toMatchObject({ status: 503, problem: { reason: 'bus_down' } });
  await expect(circletOutput(cluster, 'status')).rejects.toMatchObject({
    code: 5,
    stderr: expect.stringContaining('cannot reach a NATS server'),
  });
  await supervisor.start('nats-0');
  expect(await starts).toEqual(pods.map(() => ({ status: 'fulfilled' })));
  await untilWhole();
});

it('a coordinator that starts while a storage node is down becomes ready and takes writes', async () => {
  await cluster.supervisor.kill('storage-1');
  await cluster.supervisor.kill('coordinator-0');
  await cluster.supervisor.start('coordinator-0');
  expect(await put()).toBeUndefined();
  expect(await put({ w: 'all' })).toMatchObject({
    code: 'quorum_unavailable',
    problem: { reason: 'nodes_down' },
  });
  await cluster.supervisor.start('storage-1');
  await untilWhole();
});

it('one storage node for three replicas is named as the cause of a failed write, and takes writes with w=1', async () => {
  const small = await startLocalCluster({ storage: 1, vnodes: 16 });
  onTestFinished(() => small.down());
  const [url] = small.urls;
  expect(await put({}, url)).toMatchObject({
    code: 'quorum_unavailable',
    problem: { reason: 'too_few_members' },
  });
  expect(await put({ w: 1 }, url)).toBeUndefined();
});

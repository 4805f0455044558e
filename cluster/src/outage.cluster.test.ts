import { expect, it, onTestFinished } from 'vitest';
import { circletSays } from './circlet.case.ts';
import { call, until } from './http.case.ts';
import { startLocalCluster } from './local-cluster.ts';

async function started(shape: Parameters<typeof startLocalCluster>[0]) {
  const cluster = await startLocalCluster(shape);
  onTestFinished(() => cluster.down());
  let keys = 0;
  const put = (query = '', url = cluster.urls[0]) => call('PUT', `${url}/v1/kv/b/k${keys++}${query}`, 'v');
  return { cluster, put };
}

it('the first request after a cluster, a storage pod or a coordinator is ready reaches every replica', async () => {
  const { cluster, put } = await started({ nats: 2, coordinators: 2 });
  for (const url of cluster.urls) expect((await put('?w=all', url)).problem).toEqual({});
  for (const name of ['storage-0', 'storage-1', 'coordinator-0', 'storage-2', 'coordinator-0']) {
    await cluster.supervisor.kill(name);
    await cluster.supervisor.start(name);
    expect((await put('?w=all')).problem, name).toEqual({});
  }
});

it('a coordinator that starts while a storage pod is down becomes ready and takes writes', async () => {
  const { cluster, put } = await started({});
  await cluster.supervisor.kill('storage-1');
  await cluster.supervisor.kill('coordinator-0');
  await cluster.supervisor.start('coordinator-0');
  expect((await put()).status).toBe(204);
  expect((await put('?w=all')).problem).toMatchObject({ code: 'quorum_unavailable', reason: 'nodes_down' });
});

it('a pause of NATS does not fail the first write of a coordinator, and its death is named as the cause', async () => {
  const { cluster, put } = await started({});
  const nats = cluster.pid('nats-0');
  process.kill(nats, 'SIGSTOP');
  setTimeout(() => process.kill(nats, 'SIGCONT'), 700);
  expect((await put()).problem).toEqual({});

  await cluster.supervisor.kill('nats-0');
  await until('a write names the bus', async () => (await put()).problem['reason'] === 'bus_down');
  await expect(circletSays(cluster, 'status')).rejects.toMatchObject({
    code: 6,
    stderr: expect.stringMatching(/^circlet: Writes fail \(bus_down\)\. [^\n]*NATS[^\n]*\n$/),
  });
  await cluster.supervisor.start('nats-0');
  await until(
    'it is ready',
    async () => (await call('GET', `${cluster.urls[0]}/healthz/ready`)).status === 200,
  );
  expect((await put()).problem).toEqual({});
});

it('one storage pod for three replicas is named as the cause by a write and by "circlet status"', async () => {
  const { cluster, put } = await started({ storage: 1 });
  expect((await put()).problem).toMatchObject({ code: 'quorum_unavailable', reason: 'too_few_members' });
  await expect(circletSays(cluster, 'status')).rejects.toMatchObject({
    code: 6,
    stderr: expect.stringContaining('1 storage pod for 3 replicas'),
  });
  expect((await put('?w=1')).status).toBe(204);
});

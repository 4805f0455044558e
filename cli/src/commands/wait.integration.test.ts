import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import type { ClusterSummary, NodeList } from '@circlet/shared/api/cluster.ts';
import { edit, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { jsonOf } from '../../testing/cli.ts';
import { proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const wait = (...args: string[]) => callCli(['wait', ...args, '--url', proxy.url]);
const firstNode = (changes: Partial<NodeList['nodes'][number]>) =>
  edit<NodeList>(({ nodes }) => ({
    nodes: nodes.map((node, n) => (n === 0 ? { ...node, ...changes } : node)),
  }));

test('wait returns for a healthy cluster with the members asked for', async () => {
  expect(jsonOf(await wait('--members', '3', '-o', 'json'))).toEqual({ epoch: 1, members: 3 });
});

test('wait outlasts a missing coordinator and a refill, and reports each once', async () => {
  const refilling = firstNode({ state: 'refilling' });
  const faults = [() => Promise.resolve('drop' as const), refilling, refilling];
  proxy.fault = ({ path }) => (path === '/v1/cluster/nodes' ? faults.shift() : undefined);
  const { code, stdout, stderr } = await wait();
  expect(code).toBe(0);
  expect(stdout.toString()).toBe('epoch 1: healthy, with 3 nodes\n');
  expect(stderr).toMatch(/^waiting: .*\nwaiting: storage-0 is refilling\n$/);
});

test.each([
  ['storage-0 is down', '/v1/cluster/nodes', firstNode({ status: 'down' })],
  ['storage-0 is not ready', '/v1/cluster/nodes', firstNode({ status: 'suspect', ready: false })],
  ['storage-0 is out of disk space', '/v1/cluster/nodes', firstNode({ diskFull: true })],
  ['storage-0 is catching up', '/v1/cluster/nodes', firstNode({ backlog: 12 })],
  ['data is moving', '/v1/cluster/change', edit<ChangeStatus>((real) => ({ ...real, phase: 'filling' }))],
])('wait exits with 6 when the time is up and %s', async (why, at, fault) => {
  proxy.fault = ({ path }) => (path === at ? fault : undefined);
  expect(await wait('--for', '50ms')).toMatchObject({
    code: 6,
    stderr: expect.stringContaining(`not healthy after 50ms: ${why}.`),
  });
});

test('only wait --no-intents waits for intents, and for each node to report them', async () => {
  const busy = firstNode({ intents: { keys: 2, oldestAgeMs: 5 } });
  const faults = [busy, busy, firstNode({ intents: undefined })];
  proxy.fault = ({ path }) => (path === '/v1/cluster/nodes' ? faults.shift() : undefined);
  expect(await wait()).toMatchObject({ code: 0, stderr: '' });
  expect(await wait('--no-intents')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(
      /^waiting: storage-0 has 2 intents\nwaiting: storage-0 has not reported its intents\n$/,
    ),
  });
});

test('wait does not take a cluster that has yet to grow for a healthy one', async () => {
  expect(await wait('--members', '6', '--for', '50ms')).toMatchObject({
    code: 6,
    stderr: expect.stringContaining('the cluster has 3 nodes, not 6'),
  });
});

test('wait exits with 5 if no coordinator responds in time, and at once if its token is refused', async () => {
  proxy.fault = () => respond(404);
  expect((await wait('--for', '50ms')).code).toBe(5);
  proxy.fault = () => respond(401, { type: 'urn:circlet:problem:unauthorized', code: 'unauthorized' });
  expect((await wait()).code).toBe(1);
});

test.each([401, 404])("wait questions the URL at a proxy's %i, and outlasts it", async (status) => {
  proxy.next(respond(status));
  expect(await wait()).toMatchObject({ code: 0, stderr: expect.stringMatching(/^waiting: .*check the URL/) });
});

test("wait waits for the end of a node's alarm, and only warns of a coordinator's", async () => {
  const raise = (process: string) => {
    const alarms = [{ name: 'a_later_one', text: 'It is broken.', processes: [process] }];
    proxy.fault = ({ path }) =>
      path === '/v1/cluster' ? edit<ClusterSummary>((real) => ({ ...real, alarms })) : undefined;
  };
  raise('storage-1');
  expect(await wait('--for', '50ms')).toMatchObject({
    code: 6,
    stderr: expect.stringContaining('not healthy after 50ms: It is broken.'),
  });
  raise('coordinator-0');
  expect(await wait()).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('It is broken. (Alarm a_later_one of coordinator-0.)'),
  });
});

test('wait only warns of a backlog that has stopped shrinking', async () => {
  proxy.fault = ({ path }) =>
    path === '/v1/cluster/nodes' ? firstNode({ stalledBacklog: 4_900 }) : undefined;
  expect(await wait()).toMatchObject({
    code: 0,
    stderr: expect.stringContaining(
      'storage-0 is behind, and has gained no ground for a minute: the other nodes have 4,900 rows',
    ),
  });
});

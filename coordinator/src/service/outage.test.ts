import { clusterSchema, nodesSchema } from '@circlet/shared/api/cluster.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import { expect, it } from 'vitest';
import { problemOfResponse, testApp } from '../../testing/app.ts';
import { CLUSTER_KEY, type MemoryCluster, NODES, nodeReport, TOPOLOGY } from '../../testing/memory-port.ts';

const FULL = { reachable: true, lastReport: nodeReport({ writable: false }) };
const STARTING = { reachable: true, lastReport: nodeReport({ ready: false }) };
const ALONE = { ...TOPOLOGY, members: TOPOLOGY.members.slice(0, 1), owners: TOPOLOGY.owners.map(() => [0]) };

/** Returns an app whose requests fail for lack of replicas, in a cluster that `breakIt` has broken. */
function broken(breakIt: (cluster: MemoryCluster) => unknown) {
  const { app, port } = testApp();
  port.up = 1;
  breakIt(port.cluster);
  return {
    app,
    put: async () => await problemOfResponse(await app.request('/v1/kv/b/k', { method: 'PUT', body: 'v' })),
    summary: async () => clusterSchema.parse(await (await app.request('/v1/cluster')).json()),
  };
}

it.each<[string, string, (cluster: MemoryCluster) => unknown]>([
  ['bus_down', 'cannot reach a NATS server', (cluster) => (cluster.connected = false)],
  [
    'bus_down',
    'lost the routes',
    (cluster) => {
      cluster.status.clear();
      cluster.busSplit = { servers: 1, stranded: NODES };
    },
  ],
  ['bus_down', 'storage nodes is unknown', (cluster) => (cluster.busFault = 'stalled')],
  [
    'bus_refused',
    '--cluster',
    (cluster) => Object.assign(cluster, { connected: false, busFault: 'refused' }),
  ],
  [
    'too_few_members',
    '1 storage node for 3 replicas',
    (cluster) => (cluster.ring = new Ring(ALONE, CLUSTER_KEY)),
  ],
  ['nodes_down', '4 do not answer', ({ status }) => status.clear()],
  ['nodes_not_ready', '4 are not ready', ({ status }) => NODES.map((name) => status.set(name, STARTING))],
  [
    'disk_full',
    '2 have full or missing disks and 1 does not answer',
    ({ status }) => status.set('node-1', FULL).set('node-2', FULL).delete('node-3'),
  ],
])('a failed write and /v1/cluster both give the reason %s and say "%s"', async (reason, words, breakIt) => {
  const { put, summary } = broken(breakIt);
  const cause = { reason, detail: expect.stringContaining(words) };
  expect(await put()).toMatchObject({ code: 'quorum_unavailable', outcome: 'none', ...cause });
  expect((await summary()).outage).toEqual(cause);
});

it('a cluster that still has a write quorum has no outage, and a failed write names the pods that are missing', async () => {
  const { put, summary } = broken(({ status }) => status.set('node-1', FULL).delete('node-2'));
  expect((await summary()).outage).toBeUndefined();
  expect(await put()).toMatchObject({ reason: 'nodes_down' });
});

it('a full disk is shown on its node, and is not given as the cause of a failed read', async () => {
  const { app } = broken(({ status }) => status.set('node-1', FULL));
  const { nodes } = nodesSchema.parse(await (await app.request('/v1/cluster/nodes')).json());
  expect(nodes.map(({ diskFull }) => diskFull)).toEqual([true, undefined, undefined, undefined]);
  expect(await problemOfResponse(await app.request('/v1/kv/b/k?r=2'))).not.toHaveProperty('reason');
});

it.each([
  ['no_topology', undefined],
  ['bus_refused', 'refused'],
] as const)('a coordinator without a topology gives the reason %s', async (reason, busFault) => {
  const { app } = broken((cluster) => Object.assign(cluster, { ring: undefined, busFault }));
  expect(await problemOfResponse(await app.request('/v1/cluster'))).toMatchObject({
    code: 'not_ready',
    reason,
  });
});

it('a failed operation of a batch has the reason too', async () => {
  const { app } = broken((cluster) => (cluster.connected = false));
  const body = JSON.stringify({ operations: [{ op: 'put', bucket: 'b', key: 'k', valueBase64: '' }] });
  const response = await app.request('/v1/batch', {
    method: 'POST',
    body,
    headers: { 'content-type': 'application/json' },
  });
  expect(await response.json()).toMatchObject({ results: [{ problem: { reason: 'bus_down' } }] });
});

it.each<[string, (cluster: MemoryCluster) => unknown]>([
  ['bus_down', () => undefined],
  ['bus_down', ({ status }) => status.clear()],
  ['bus_down', ({ status }) => NODES.map((name) => status.set(name, STARTING))],
  ['disk_full', ({ status }) => NODES.map((name) => status.set(name, FULL))],
])(
  'just after an outage of NATS, only a full disk is blamed on the storage nodes (%#: %s)',
  async (reason, breakIt) => {
    const { put } = broken((cluster) => {
      cluster.busFault = 'recovering';
      breakIt(cluster);
    });
    expect(await put()).toMatchObject({ reason });
  },
);

it('a cluster that has its write quorum back after an outage of NATS has no outage', async () => {
  const { summary } = broken((cluster) => (cluster.busFault = 'recovering'));
  expect((await summary()).outage).toBeUndefined();
});

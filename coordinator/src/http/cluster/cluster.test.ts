import { clusterSchema, locationSchema, nodesSchema, ringSchema } from '@circlet/shared/api/cluster.ts';
import { switchReads } from '@circlet/shared/placement/change.ts';
import { positionHex, positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { NO_NODE, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { hintsFor } from '../../../testing/node-report.ts';
import { problemOfResponse, type TestApp, testApp } from '../../../testing/app.ts';
import { keyOfText } from '../parse/key-path.ts';
import { CLUSTER_KEY, nodeReport, TOPOLOGY } from '../../../testing/memory-port.ts';

async function getJson({ app }: TestApp, path: string): Promise<unknown> {
  const response = await app.request(path);
  expect(response.status).toBe(200);
  expect(response.headers.get('content-type')).toBe('application/json');
  return JSON.parse(await response.text());
}

async function nodes(test: TestApp) {
  const { nodes: list } = nodesSchema.strict().parse(await getJson(test, '/v1/cluster/nodes'));
  return Object.fromEntries(list.map((node) => [node.name, node]));
}

/** node-4 is leaving: in each of its vnodes, the node that is not yet an owner takes over the last slot. */
const LEAVING: Topology = {
  ...TOPOLOGY,
  move: {
    phase: 'filling',
    since: 2,
    transitionReplicas: TOPOLOGY.owners.map((_, vnode) => [
      NO_NODE,
      NO_NODE,
      vnode % 4 === 3 ? NO_NODE : vnode % 4,
    ]),
    later: [],
    weights: TOPOLOGY.members.map(() => 1),
  },
};

function testWith(topology: Topology): TestApp {
  const test = testApp();
  test.port.cluster.ring = new Ring(topology, CLUSTER_KEY);
  return test;
}

const down = { reachable: false, lastReport: undefined };
const gossipEntry = (name: string, status: 'alive' | 'suspect' | 'down', incarnation = 1) => ({
  name,
  status,
  incarnation,
});

describe('GET /v1/cluster', () => {
  it('the cluster summary has the configuration and the node counts', async () => {
    const test = testApp({ limits: { valueBytes: 1_000 } });
    test.port.cluster.status.set('node-2', down);
    expect(clusterSchema.strict().parse(await getJson(test, '/v1/cluster'))).toEqual({
      clusterId: 'test',
      epoch: 3,
      partitions: 8,
      replicas: 3,
      limits: { valueBytes: 1_000, keyBytes: 1_024, bucketBytes: 128 },
      nodes: { up: 3, down: 1, joining: 0, leaving: 1 },
      noBackupLocation: true,
      reaping: { lastAt: null, waitsFor: 'nothing' },
      zones: { coordinator: null, nats: null },
      version: '1.2.3',
    });
  });

  it('a pod that responds but is not ready does not count as up', async () => {
    const test = testApp();
    for (const name of ['node-1', 'node-2'])
      test.port.cluster.status.set(name, { reachable: true, lastReport: nodeReport({ ready: false }) });
    expect(await getJson(test, '/v1/cluster')).toMatchObject({ nodes: { up: 2, down: 2 } });
  });

  it('the cluster summary has the time of the last reap round, or null if it is not a valid date', async () => {
    const lastAt = async (atMs: number) => {
      const test = testWith({
        ...TOPOLOGY,
        reaped: { atMs, expiredMs: 0, epochs: TOPOLOGY.owners.map(() => 2) },
      });
      return clusterSchema.strict().parse(await getJson(test, '/v1/cluster')).reaping.lastAt;
    };
    expect(await lastAt(1_700_000_000_000)).toBe('2023-11-14T22:13:20.000Z');
    expect(await lastAt(Number.MAX_SAFE_INTEGER)).toBeNull();
  });

  it('the cluster summary shows that reaping waits for a change, even when all members are active', async () => {
    const members = LEAVING.members.map((member) => ({ ...member, state: 'active' as const }));
    const weighed = testWith({ ...LEAVING, members });
    expect(await getJson(weighed, '/v1/cluster')).toMatchObject({ reaping: { waitsFor: 'change' } });
  });
});

describe('GET /v1/cluster/nodes', () => {
  it('the node list shows what each node last reported', async () => {
    const test = testApp();
    const { status } = test.port.cluster;
    const held = [hintsFor('node-2', { keys: 5, oldestAgeMs: 1_234 }), hintsFor('node-3', { keys: 7 })];
    const report = { keys: 9, bytes: 99, reaping: { dead: 4, waitsFor: 'hints' }, version: '9' } as const;
    status.set('node-1', {
      reachable: true,
      lastReport: nodeReport({ ...report, hintsHeld: held }),
      liveKeys: 8,
    });
    status.set('node-4', { reachable: true, lastReport: nodeReport({ hintsHeld: [hintsFor('node-2')] }) });
    const stats = await nodes(test);
    expect(stats['node-1']).toEqual({
      name: 'node-1',
      id: '0'.repeat(32),
      intents: { keys: 0, oldestAgeMs: 0 },
      zone: 'zone-0',
      state: 'active',
      status: 'alive',
      ready: true,
      weight: 1,
      vnodes: 6,
      liveKeys: 8,
      keys: 9,
      bytes: 99,
      hints: { held: 12, owed: 0, oldestAgeMs: 1_234 },
      reaping: { rows: 4, waitsFor: 'hints' },
      version: '9',
    });
    expect(stats['node-2']?.hints).toMatchObject({ held: 0, owed: 6 });
    expect(stats['node-3']?.hints).toMatchObject({ owed: 7 });
    expect(stats['node-4']?.state).toBe('leaving');
  });

  it('the node list says since when a node is down, if the coordinator has ever reached it', async () => {
    const test = testApp();
    const lastReport = nodeReport({ wallMs: Date.parse('2026-03-01T12:30:00Z') });
    test.port.cluster.status.set('node-1', { reachable: true, lastReport });
    test.port.cluster.status.set('node-2', { reachable: false, lastReport });
    test.port.cluster.status.set('node-3', down);
    const stats = await nodes(test);
    expect(['node-1', 'node-2', 'node-3'].map((name) => stats[name]?.downSince)).toEqual([
      undefined,
      '2026-03-01T12:30:00.000Z',
      undefined,
    ]);
  });

  it('the node list has null for unknown values, and the last report of an unreachable node', async () => {
    const test = testApp();
    test.port.cluster.status.set('node-2', down);
    test.port.cluster.status.set('node-3', { reachable: false, lastReport: nodeReport({ keys: 42 }) });
    const stats = await nodes(test);
    expect(stats['node-2']).toMatchObject({
      status: 'down',
      keys: null,
      bytes: null,
      version: null,
      hints: { held: null, owed: 0, oldestAgeMs: null },
      reaping: { rows: null, waitsFor: null },
    });
    expect(stats['node-3']).toMatchObject({ status: 'down', ready: null, keys: 42 });
    for (const name of ['node-1', 'node-3', 'node-4']) test.port.cluster.status.set(name, down);
    expect((await nodes(test))['node-2']?.hints).toEqual({ held: null, owed: null, oldestAgeMs: null });
  });

  it.each<[string, readonly (readonly ReturnType<typeof gossipEntry>[])[], string]>([
    ['no reachable node knows it', [[], []], 'down'],
    ['gossip says that it is down', [[gossipEntry('node-2', 'down')], []], 'down'],
    ['gossip suspects it', [[gossipEntry('node-2', 'suspect')], [gossipEntry('node-2', 'alive')]], 'suspect'],
    ['other nodes reach it', [[gossipEntry('node-2', 'alive')], []], 'suspect'],
    [
      'a higher incarnation shows that it came back',
      [[gossipEntry('node-2', 'down', 1)], [gossipEntry('node-2', 'suspect', 2)]],
      'suspect',
    ],
    [
      'a higher incarnation shows that it went down',
      [[gossipEntry('node-2', 'alive', 1)], [gossipEntry('node-2', 'down', 2)]],
      'down',
    ],
  ])("an unreachable node's status follows gossip when %s", async (_, gossip, status) => {
    const test = testApp();
    test.port.cluster.status.set('node-2', down);
    test.port.cluster.status.set('node-1', {
      reachable: true,
      lastReport: nodeReport({ members: [...(gossip[0] ?? [])] }),
    });
    test.port.cluster.status.set('node-3', {
      reachable: true,
      lastReport: nodeReport({ members: [...(gossip[1] ?? [])] }),
    });
    // The gossip of an unreachable node is ignored.
    test.port.cluster.status.set('node-4', {
      reachable: false,
      lastReport: nodeReport({ members: [gossipEntry('node-2', 'alive', 99)] }),
    });
    expect((await nodes(test))['node-2']?.status).toBe(status);
  });

  it('a node that responds but is not ready is suspect, even if gossip says that it is alive', async () => {
    const test = testApp();
    test.port.cluster.status.set('node-2', { reachable: true, lastReport: nodeReport({ ready: false }) });
    // Gossip goes by name, so other nodes consider it alive even on the wrong disk.
    test.port.cluster.status.set('node-1', {
      reachable: true,
      lastReport: nodeReport({ members: [gossipEntry('node-2', 'alive', 9)] }),
    });
    expect(await nodes(test)).toMatchObject({
      'node-1': { status: 'alive' },
      'node-2': { status: 'suspect', ready: false },
    });
  });

  it('a reachable, ready node is alive whatever gossip says', async () => {
    const test = testApp();
    test.port.cluster.status.set('node-1', {
      reachable: true,
      lastReport: nodeReport({ members: [gossipEntry('node-2', 'down', 9)] }),
    });
    expect((await nodes(test))['node-2']?.status).toBe('alive');
  });
});

describe('GET /v1/cluster/ring', () => {
  it('the ring lists every vnode with its start and its owners', async () => {
    const { epoch, vnodes } = ringSchema.strict().parse(await getJson(testApp(), '/v1/cluster/ring'));
    expect(epoch).toBe(3);
    expect(vnodes).toHaveLength(8);
    expect(vnodes[0]).toEqual({
      id: 0,
      start: '0'.repeat(32),
      owners: ['node-2', 'node-3', 'node-4'],
      pending: [],
    });
    expect(vnodes[7]?.start).toBe(`e${'0'.repeat(31)}`);
  });

  it('the ring lists future owners as pending until reads switch to them', async () => {
    const moving = async (test: TestApp) => {
      const { vnodes } = ringSchema.strict().parse(await getJson(test, '/v1/cluster/ring'));
      return vnodes.slice(0, 4).map(({ owners, pending }) => [...owners, '+', ...pending].join(' '));
    };
    expect(await moving(testWith(LEAVING))).toEqual([
      'node-2 node-3 node-4 + node-1',
      'node-1 node-3 node-4 + node-2',
      'node-1 node-2 node-4 + node-3',
      'node-1 node-2 node-3 +',
    ]);
    expect(await moving(testWith(switchReads(LEAVING)))).toEqual([
      'node-2 node-3 node-1 +',
      'node-1 node-3 node-2 +',
      'node-1 node-2 node-3 +',
      'node-1 node-2 node-3 +',
    ]);
  });
});

describe('GET /v1/cluster/locate', () => {
  it("locate returns a key's position and preference list, owners first", async () => {
    const test = testApp();
    test.port.cluster.status.set('node-1', down);
    const key = keyOfText('b', 'a/é');
    const location = locationSchema.strict().parse(await getJson(test, '/v1/cluster/locate/b/a%2F%C3%A9'));
    expect(location.position).toBe(positionHex(positionOf(key)));
    expect(location.vnode).toBe(vnodeOf(positionOf(key), 8));
    expect(location.preferenceList.map(({ role }) => role)).toEqual([
      'primary',
      'primary',
      'primary',
      'fallback',
    ]);
    expect(location.preferenceList.find(({ node }) => node === 'node-1')?.status).toBe('down');
  });

  it('locate lists a future owner as pending, and omits a former owner', async () => {
    const key = Array.from({ length: 50 }, (_, i) => `k${i}`).find(
      (each) => vnodeOf(positionOf(keyOfText('b', each)), 8) === 0,
    );
    const roles = async (test: TestApp) => {
      const { preferenceList } = locationSchema
        .strict()
        .parse(await getJson(test, `/v1/cluster/locate/b/${key}`));
      return preferenceList.map(({ node, role }) => `${node} ${role}`);
    };
    expect(await roles(testWith(LEAVING))).toEqual([
      'node-2 primary',
      'node-3 primary',
      'node-4 primary',
      'node-1 pending',
    ]);
    expect(await roles(testWith(switchReads(LEAVING)))).toEqual([
      'node-2 primary',
      'node-3 primary',
      'node-1 primary',
    ]);
  });

  it.each(['b/', 'b/..', 'b/%ff', 'b', ''])('locate rejects the key %j', async (path) => {
    const response = await testApp().app.request(`/v1/cluster/locate/${path.replace('..', '%2E%2E%00')}`);
    expect(response.status).toBe(400);
    expect(await problemOfResponse(response)).toMatchObject({ code: 'invalid_key' });
  });
});

it.each(['', '/nodes', '/ring', '/locate/b/k'])(
  'GET /v1/cluster%s is a 503 while no topology is known',
  async (path) => {
    const test = testApp();
    test.port.cluster.ring = undefined;
    const response = await test.app.request(`/v1/cluster${path}`);
    expect(response.status).toBe(503);
    expect(response.headers.get('retry-after')).toBe('1');
    expect(await problemOfResponse(response)).toMatchObject({ code: 'not_ready' });
  },
);

it('a node that fetches data outside a move is shown as refilling', async () => {
  const members = TOPOLOGY.members.map((member) => ({ ...member, state: 'active' as const }));
  const test = testWith({ ...TOPOLOGY, members, move: undefined });
  const lastReport = nodeReport({ filling: { left: 1, total: 1, bytes: 0 } });
  test.port.cluster.status.set('node-1', { reachable: true, lastReport });
  expect(await nodes(test)).toMatchObject({
    'node-1': { state: 'refilling' },
    'node-2': { state: 'active' },
  });
});

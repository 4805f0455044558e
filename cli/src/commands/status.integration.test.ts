import type { ClusterSummary, KeyLocation, NodeList } from '@circlet/shared/api/cluster.ts';
import { edit } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf, runCli } from '../../testing/cli.ts';
import { cluster, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

type Node = NodeList['nodes'][number];

function node(name: string, zone: string, changes: Partial<Node> = {}): Partial<Node> {
  return {
    name,
    zone,
    liveKeys: 120_000,
    keys: 130_000,
    bytes: 13_841_203,
    reaping: { rows: 0, waitsFor: 'nothing' },
    ...changes,
  };
}

/** Edits the cluster's responses into states that take a full disk, a lost NATS server or hours to reach. */
function show(nodes: readonly Partial<Node>[], summary: Partial<ClusterSummary> = {}): void {
  proxy.fault = ({ path }) => {
    if (path === '/v1/cluster') return edit<ClusterSummary>((real) => ({ ...real, ...summary }));
    if (path === '/v1/cluster/events') return edit(() => ({ events: [] }));
    if (path !== '/v1/cluster/nodes') return undefined;
    return edit<NodeList>(({ nodes: [real] }) => ({
      nodes: nodes.map((each) => ({ ...real, ...each }) as Node),
    }));
  };
}

const ago = (hours: number) => new Date(Date.now() - hours * 3_600_000).toISOString();

const NO_NATS = { reason: 'bus_down', detail: 'No NATS.' } as const;

async function run(...args: string[]): Promise<CliResult> {
  return await callCli([...args, '--url', proxy.url]);
}

test('status gives the age of the last backups, and warns if a complete one is overdue', async () => {
  const backups = { lastCompleteAt: ago(50), lastDegradedAt: ago(2), overdue: true };
  show([node('storage-0', 'a')], { backups });
  const { code, stdout, stderr } = await run('status');
  expect(stdout.toString()).toMatch(/^Last complete backup: 2d\w* ago. Last degraded backup: 2h\w* ago.$/m);
  expect(code).toBe(0);
  expect(stderr).toContain('A complete backup is overdue');
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({ cluster: { backups } });
});

test('status says that no backups are made, except of a cluster of "circlet dev", and exits with 0', async () => {
  proxy.fault = () => undefined;
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({ cluster: { noBackupLocation: true } });
  expect((await run('status')).stdout.toString()).not.toContain('backup');
  show([node('storage-0', 'a')], { platform: undefined });
  const { code, stdout } = await run('status');
  expect(stdout.toString()).toMatch(/^No backups are made, because the nodes have no backup location/m);
  expect(code).toBe(0);
});

test.each([
  ['three pods', 'ab'],
  ['four pods', 'abc'],
  ['too few pods for a majority', 'a'],
])(
  'on Kubernetes with %s, status points to a pod that is down, and advises no change of members',
  async (_, up) => {
    show([...Array.from(up, (name) => node(name, 'z')), node('d', 'z', { status: 'down' })], {
      platform: 'kubernetes',
    });
    const text = (await run('status')).stdout.toString();
    expect(text).toContain('"kubectl -n NAMESPACE describe pod d"');
    expect(text).not.toContain('cluster plan');
  },
);

test.each([
  ['is down', { outage: NO_NATS }],
  ['has just returned', { busRecovering: true }],
  ['is split', { busSplit: { servers: 1, nodes: 2 } }],
] as const)('when NATS %s, status begins with that, and blames no node', async (_, bus) => {
  const unavailable = { write: 1, read: 0, quorumRead: 1, atomic: 1, vnodes: [1] };
  const down = ['s1', 's2'].map((name) => node(name, 'a', { status: 'down', obstacle: 'down' }));
  show([node('s0', 'a'), ...down], { unavailable, ...bus });
  const { code, stdout, stderr } = await run('status');
  expect(code).toBe(6);
  expect(stdout.toString()).toMatch(/^.*NATS.*\n100% of keys cannot be written/);
  expect(stdout.toString()).not.toMatch(/Caused by|Start the nodes/);
  expect(stderr).toMatch(/^.*NATS/);
});

test('status names a slow node and a stalled backlog, and still exits with 0', async () => {
  const slow = { replyMs: 610, othersMs: 8 };
  show([node('storage-0', 'a', { slow, backlog: 100, stalledBacklog: 4_800 }), node('storage-1', 'a')]);
  const { code, stdout, stderr } = await run('status');
  expect(stderr.match(/\S+ is slow: .*? ms\./g)).toEqual([
    'storage-0 is slow: it has recently taken 610 ms to reply, where the others take up to 8 ms.',
  ]);
  expect(stdout.toString()).toMatch(/storage-0 is behind, .* have 4,900 rows left/);
  expect(code).toBe(0);
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({
    nodes: [{ slow, stalledBacklog: 4_800 }, {}],
  });
});

test('status warns of a torn backup, and of a cluster that has never made a complete one', async () => {
  const backups = { lastCompleteAt: null, lastDegradedAt: null, lastTornAt: ago(2), overdue: true };
  show([node('storage-0', 'a')], { backups });
  const { code, stdout, stderr } = await run('status');
  expect(stdout.toString()).toMatch(/^Last complete backup: none. Last torn backup: 2h\w* ago.$/m);
  expect(code).toBe(0);
  expect(stderr).toMatch(/The newest backup is torn.*The cluster has no complete backup/s);
});

test('status counts the intents, and points to the runbook if one is stuck', async () => {
  show([
    node('busy', 'a', { intents: { keys: 2, oldestAgeMs: 5 } }),
    node('stuck', 'b', { intents: { keys: 1, oldestAgeMs: 120_000 } }),
    node('idle', 'c'),
  ]);
  const { stdout } = await run('status');
  expect(stdout.toString()).toMatch(
    /3 intents on 2 nodes\. The oldest has been on stuck for 2m.*CircletIntentStuck/,
  );
});

test("status shows each node's version while one differs from the coordinator's", async () => {
  show([node('old', 'a', { version: '1.0.0' }), node('new', 'b', { version: '2.0.0' })], {
    version: '2.0.0',
  });
  const { stdout } = await run('status');
  expect(stdout.toString()).toMatch(/version 2\.0\.0\n.*VERSION\n.*old.*1\.0\.0\n.*new.*2\.0\.0\n/);
});

test("status shows each node's engine, with a dash for a node that names none", async () => {
  show([
    node('old', 'a', { engine: undefined }),
    node('next', 'b', { engine: 'sqlite' }),
    node('changed', 'c', { engine: 'rocksdb' }),
  ]);
  const { stdout } = await run('status');
  expect(stdout.toString()).toMatch(/ENGINE\n.*old.* -\n.*next.* sqlite\n.*changed.* rocksdb\n/);
});

test('status names the engines of a cluster that has only SQLite in JSON, and not in the table', async () => {
  show([node('old', 'a', { engine: undefined }), node('new', 'b', { engine: 'sqlite' })]);
  expect((await run('status')).stdout.toString()).not.toContain('ENGINE');
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({ nodes: [{}, { engine: 'sqlite' }] });
});

test('status prints a header and a line for each node', async () => {
  show([
    node('storage-0', 'a'),
    node('storage-1', 'b', { status: 'suspect', hints: { held: 1_200, owed: 3, oldestAgeMs: 200_000 } }),
    node('storage-10', 'c', { state: 'joining', vnodes: 12, bytes: 0, liveKeys: 0 }),
    node('storage-2', 'c', { state: 'leaving', hints: { held: 0, owed: 7, oldestAgeMs: 0 } }),
    node('new', 'c', {
      state: 'arriving' as never,
      status: 'odd' as never,
      liveKeys: null,
      bytes: null,
      hints: { held: null, owed: null, oldestAgeMs: null },
    }),
  ]);
  const { version } = (await (await fetch(`${proxy.url}/v1/cluster`)).json()) as ClusterSummary;
  const result = await run('status');
  expect(result).toEqual({
    code: 0,
    stderr: expect.stringContaining('Give each zone the same number of nodes (a: 1, b: 1, c: 2).'),
    stdout: Buffer.from(
      [
        `cluster local  epoch 1  N=3  256 vnodes  5 nodes  version ${version}`,
        'STATE  NAME        ZONE  VNODES     KEYS     BYTES  HINTS HELD  OWED  OLDEST',
        'UN     storage-0   a        256  120,000  13.2 MiB           0     0       -',
        'SN     storage-1   b        256  120,000  13.2 MiB       1,200     3   3m20s',
        'UJ     storage-10  c         12        0       0 B           0     0       -',
        'UL     storage-2   c        256  120,000  13.2 MiB           0     7       -',
        '??     new         c        256        -         -           -     -       -',
        'Deleted data awaiting reaping: 0 rows. Last round: none yet. The next round waits for storage-1 (not reachable by all nodes), ' +
          'storage-10 (joining), storage-2 (leaving), new (not reachable by all nodes).',
        '',
      ].join('\n'),
    ),
  });
});

// @rule 38
test('status shows the old and the new N while N changes', async () => {
  const replicasChange = { from: 3, to: 5 };
  show([node('a', 'z')], { replicasChange });
  expect((await run('status')).stdout.toString()).toMatch(/^cluster local {2}epoch 1 {2}N 3 to 5 {2}256 /);
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({
    cluster: { replicas: 3, replicasChange },
  });
});

test('status shows weights if a node has a non-default one', async () => {
  show([node('a', 'z', { weight: 2 }), node('b', 'z', { weight: 1 })]);
  const { stdout } = await run('status');
  expect(stdout.toString()).toMatch(/ZONE +WEIGHT +VNODES/);
  expect(stdout.toString()).toMatch(/^UN +a +z +2 +256/m);
});

test('status gives the progress of each kind of background work, on the node that will finish last', async () => {
  const jobs = [
    { name: 'tree_build', percent: 99.9, leftMs: null },
    { name: 'backup', percent: 80, leftMs: 5_000 },
  ];
  show([
    node('a', 'z', { jobs }),
    node('b', 'z', { jobs: [{ name: 'backup', percent: 40, leftMs: 200_000 }] }),
  ]);
  expect((await run('status')).stdout.toString()).toContain(
    'Running tree build on a: 99%, time left unknown.\nRunning backup on 2 nodes, slowest on b: 40%, about 3m20s left.\n',
  );
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({ nodes: [{ jobs }, {}] });
});

test('status names the command that removes a down node, if enough nodes would remain', async () => {
  const others = ['a', 'b', 'c'].map((name) => node(name, 'z'));
  show([...others, node('d', 'z', { status: 'down' })]);
  expect((await run('status')).stdout.toString()).toContain('"circlet cluster plan remove d"');
  show([...others.slice(1), node('d', 'z', { status: 'down' })]);
  expect((await run('status')).stdout.toString()).not.toContain('remove');
  show([...others.slice(1), node('d', 'z', { status: 'down' }), node('e', 'z', { state: 'joining' })]);
  expect((await run('status')).stdout.toString()).toContain('"circlet cluster plan remove d"');
});

test('status warns of a zone with half of the members, and advises no change once it is down', async () => {
  const others = ['a', 'b', 'c'].map((name) => node(name, name));
  show([...others, ...['d', 'e', 'f'].map((name) => node(name, 'z'))]);
  expect(await run('status')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('Zone z holds 3 of'),
  });
  show([...others, ...['d', 'e', 'f'].map((name) => node(name, 'z', { status: 'down' }))]);
  const text = (await run('status')).stdout.toString();
  expect(text).toContain('only 3 can vote (down: d, e, f)');
  expect(text).not.toContain('cluster plan');
});

test('status advises to wait for a zone that is down as a whole', async () => {
  const lost = ['d', 'e'].map((name) => node(name, 'y', { status: 'down' }));
  show([...['a', 'b', 'c'].map((name) => node(name, 'z')), ...lost]);
  expect((await run('status')).stdout.toString()).toContain(
    'All of zone y is down. If it will come back, wait',
  );
});

test('status exits with 6 when a node is down', async () => {
  show([
    node('storage-0', 'a'),
    node('storage-1', 'b', { status: 'down', liveKeys: null, keys: null, bytes: null }),
  ]);
  const result = await run('status');
  expect(result.code).toBe(6);
  expect(result.stderr).toBe('circlet: 1 node is down: storage-1.\n');
  expect(result.stdout.toString()).toContain('DN     storage-1  b        256        -         -');
  const asJson = await run('status', '-o', 'json');
  expect(asJson.code).toBe(6);
  expect(jsonOf(asJson)).toMatchObject({
    cluster: {
      clusterId: 'local',
      epoch: 1,
      replicas: 3,
      partitions: 256,
      version: expect.stringMatching(/^\d+\.\d+/),
    },
    nodes: [
      { code: 'UN', liveKeys: 120_000, keys: 130_000 },
      { code: 'DN', name: 'storage-1', keys: null, hints: { held: 0, oldestAgeMs: 0 } },
    ],
  });
});

test('status shows a node that responds but is not ready as W, and explains why', async () => {
  show(
    ['s0', 's1', 's2'].map((name) =>
      node(name, 'a', name === 's2' ? {} : { status: 'suspect', ready: false }),
    ),
  );
  const result = await run('status');
  expect(result.code).toBe(6);
  expect(result.stderr).toMatch(
    /^circlet: 2 nodes are up but not ready: s0, s1\. .*docs\/operations\/backup\.md\)\.\n$/,
  );
  const [, , ...lines] = result.stdout.toString().split('\n');
  expect(lines.slice(0, 3).map((line) => line.slice(0, 9))).toEqual(['WN     s0', 'WN     s1', 'UN     s2']);
  expect(lines[3]).toContain('The next round waits for s0 (not ready), s1 (not ready).');
});

test('status shows the rows that await reaping and what blocks the next round', async () => {
  const lastLine = async () => (await run('status')).stdout.toString().trimEnd().split('\n').at(-1);
  const waits = (name: string, waitsFor: string) =>
    node(name, 'a', { reaping: { rows: 400, waitsFor: waitsFor as never } });
  const three = [waits('s0', 'nothing'), waits('s1', 'nothing'), waits('s2', 'nothing')];
  const lastAt = new Date(Date.now() - 12_030_000).toISOString();
  show(three, { reaping: { lastAt, waitsFor: 'nothing' } });
  expect(await lastLine()).toBe('Deleted data awaiting reaping: 1,200 rows. Last round: 3h20m ago.');
  show(three, { reaping: { lastAt, waitsFor: 'change' } });
  expect(await lastLine()).toBe(
    'Deleted data awaiting reaping: 1,200 rows. Last round: 3h20m ago. ' +
      'The next round waits for the topology change in progress.',
  );
  show(
    [
      ...['nothing', 'start', 'hints', 'space', 'clock', 'm\u001boon'].map((why, i) => waits(`s${i}`, why)),
      node('s6', 'a', { status: 'down', reaping: { rows: null, waitsFor: null } }),
    ],
    { reaping: { lastAt, waitsFor: 'nothing' } },
  );
  expect(await lastLine()).toBe(
    'Deleted data awaiting reaping: at least 2,400 rows. Last round: 3h20m ago. The next round waits for ' +
      's1 (still starting, or not done with the last round), s2 (has undelivered hints), s3 (its disk is full), ' +
      's4 (clock skew over 10 s), s5 (m\\u{1b}oon), s6 (down).',
  );
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({
    cluster: { reaping: { lastAt, waitsFor: 'nothing' } },
    nodes: [{ reaping: { rows: 400, waitsFor: 'nothing' } }, {}, {}, {}, {}, {}, { reaping: { rows: null } }],
  });
});

test('locate prints the position, the vnode and the preference list in order', async () => {
  const path = '/v1/cluster/locate/b%2F1/k%20%C3%BC';
  const real = (await (await fetch(cluster.url + path)).json()) as KeyLocation;
  expect(await run('locate', 'b/1', 'k ü')).toEqual({
    code: 0,
    stderr: '',
    stdout: Buffer.from(
      [
        `position ${real.position}  vnode ${real.vnode}`,
        '#  NODE       ROLE     STATUS',
        ...[0, 1, 2].map((i) => `${i + 1}  ${real.preferenceList[i]?.node}  primary  alive`),
        '',
      ].join('\n'),
    ),
  });
  expect(proxy.seen[0]?.path).toBe(path);
  expect(jsonOf(await run('locate', 'b/1', 'k ü', '-o', 'json'))).toEqual({
    bucket: 'b/1',
    key: 'k ü',
    ...real,
  });
});

test('output is coloured only on a terminal, unless FORCE_COLOR is set', async () => {
  expect((await runCli(['status', '--url', proxy.url])).stdout.includes('\u001b')).toBe(false);
  const forced = await runCli(['status', '--url', proxy.url], { env: { FORCE_COLOR: '1' } });
  expect(forced.stdout.toString()).toContain('\u001b[32mUN   \u001b[39m  storage-0');
  const never = await runCli(['status', '--url', proxy.url], { env: { NO_COLOR: '1' } });
  expect(never.stdout.includes('\u001b')).toBe(false);
});

test('status reports a coordinator without NATS, and shows its nodes as unknown rather than down', async () => {
  show(
    ['s0', 's1', 's2'].map((name) => node(name, 'a', { status: 'down' })),
    { outage: NO_NATS },
  );
  const result = await run('status');
  expect(result.code).toBe(6);
  expect(result.stderr).toBe('circlet: Writes fail (bus_down). No NATS.\n');
  expect(result.stdout.toString().match(/^\?N /gm)).toHaveLength(3);
  expect(result.stdout.toString()).not.toContain('down');
  expect(jsonOf(await run('status', '-o', 'json'))).toMatchObject({ cluster: { outage: NO_NATS } });
});

test('status names a split of NATS as the reason why a node looks down', async () => {
  const busSplit = { servers: 1, nodes: 1 };
  show([node('s0', 'a', { status: 'down' }), node('s1', 'a'), node('s2', 'a')], { busSplit });
  const result = await run('status', '-o', 'json');
  expect(result.code).toBe(6);
  expect(result.stderr).toMatch(
    /^circlet: 1 NATS server is cut off .* 1 node that looks down is running there/,
  );
  expect(JSON.parse(result.stdout.toString())).toMatchObject({ cluster: { busSplit } });
});

test('status exits with 6 when writes fail although every node is up', async () => {
  show([node('s0', 'a')], { outage: { reason: 'too_few_members', detail: 'One pod.' } });
  const result = await run('status');
  expect(result.code).toBe(6);
  expect(result.stderr).toBe('circlet: Writes fail (too_few_members). One pod.\n');
});

test('status exits with 6 when keys are unavailable although no node is down', async () => {
  const unavailable = { write: 0, read: 0, quorumRead: 0.3, atomic: 0.3, vnodes: [1] };
  show([node('s0', 'a', { state: 'refilling' }), node('s1', 'a', { status: 'suspect' })], { unavailable });
  const { code, stderr } = await run('status');
  expect(code).toBe(6);
  expect(stderr).toBe('circlet: 30% of atomic keys and locks cannot be changed.\n');
});

test('status lists an event from a clock that ran ahead last, and not as recent', async () => {
  const events = [
    { at: ago(-50), text: 'Misdated.' },
    { at: ago(2), text: 'Real.' },
  ];
  proxy.fault = ({ path }) => (path === '/v1/cluster/events' ? edit(() => ({ events })) : undefined);
  expect((await run('status')).stdout.toString()).toMatch(/2h\w* ago +Real.\n *in 2d\w* +Misdated/);
});

test('status names a node whose disk is full and exits with 6', async () => {
  show(['s0', 's1', 's2'].map((name) => node(name, 'a', name === 's1' ? { diskFull: true } : {})));
  const result = await run('status');
  expect(result.code).toBe(6);
  expect(result.stderr).toContain('1 node is out of disk space: s1.');
});

test('status warns for a day that atomic keys may have gone back, once for all nodes that report it', async () => {
  const reporting = (name: string, hoursAgo: number, nodes: string[]) => {
    const at = new Date(Date.now() - hoursAgo * 3_600_000).toISOString();
    return node(name, 'a', { majorityLost: { at, vnodes: 77, nodes } });
  };
  show([
    reporting('s0', 23, ['s1', 's2']),
    reporting('s1', 23, ['s1', 's2']),
    reporting('s2', 25, ['s0', 's2']),
  ]);
  const result = await run('status');
  expect(result.code).toBe(0);
  expect(result.stderr).toEqual(
    expect.stringMatching(
      /^circlet: Atomic keys of 77 vnodes may have gone back: s1, s2 lost data 23h.* ago\. [^\n]+\n$/,
    ),
  );
});

test('status warns of fewer nodes than replicas, and exits with 0 while default writes succeed', async () => {
  show([node('s0', 'a'), node('s1', 'a')]);
  const result = await run('status');
  expect(result.code).toBe(0);
  expect(result.stderr).toContain('fewer nodes than its 3 replicas');
});

test('locate shows nodes as unknown when the coordinator has no NATS, and explains why', async () => {
  show(
    ['s0', 's1', 's2'].map((name) => node(name, 'a', { status: 'down' })),
    { outage: NO_NATS },
  );
  const result = await run('locate', 'b', 'k');
  expect(result.code).toBe(0);
  expect(result.stderr).toBe('circlet: No NATS.\n');
  expect(result.stdout.toString().match(/ unknown$/gm)).toHaveLength(3);
  expect(jsonOf(await run('locate', 'b', 'k', '-o', 'json'))).toMatchObject({
    preferenceList: cluster.replicas.map(() => ({ status: 'unknown' })),
  });
});

test('status exits with 6 while an alarm lasts, and says what to do', async () => {
  const alarms = [{ name: 'nats_server_lost', text: 'nats-1 is gone.', processes: ['c0', 'c1', 'c2'] }];
  show([node('storage-0', 'a')], { alarms });
  const { code, stderr } = await run('status');
  expect(code).toBe(6);
  expect(stderr).toMatch(/nats-1 is gone. Repair NATS.* \(Alarm nats_server_lost of c0 and 2 more.\)/);
  expect(JSON.parse((await run('status', '-o', 'json')).stdout.toString())).toMatchObject({
    cluster: { alarms },
  });
});

import { expect, it } from 'vitest';
import { type Member, planFor, type Request } from './plan.ts';
import { OUT_OF_SERVICE, SHRINK, type Shrink, workloadOf } from './workload.ts';

/** How a cluster differs from one in which storage-I runs on the machine mI, with a local volume, and m1 is dead. */
interface Cluster {
  readonly size?: number;
  readonly replicas?: number;
  readonly dead?: readonly number[];
  /** m1 is out of service. */
  readonly isTainted?: boolean;
  /** By ordinal. Null is a pod without a machine. */
  readonly machines?: Readonly<Record<number, string | null>>;
  /** By ordinal. Null is no member. */
  readonly members?: Readonly<Record<number, Partial<Member> | null>>;
  /** The label that ties a volume to its place. Each machine has a zone of its own. */
  readonly tie?: string;
  readonly shrink?: Shrink;
}

const object = (kind: string, name: string, metadata: object, spec = {}, status = {}) => ({
  kind,
  metadata: { name, uid: name, creationTimestamp: '', ...metadata },
  spec,
  status,
});

function objectsOf(i: number, { dead = [1], machines, isTainted, tie = 'kubernetes.io/hostname' }: Cluster) {
  const labels = { 'app.kubernetes.io/name': 'circlet', 'app.kubernetes.io/component': 'storage' };
  const nodeSelectorTerms = [{ matchExpressions: [{ key: tie, operator: 'In', values: [`m${i}`] }] }];
  const ready = { conditions: [{ type: 'Ready', status: dead.includes(i) ? 'Unknown' : 'True' }] };
  const pending = { conditions: [{ reason: 'Unschedulable', message: '0/3 nodes are available.' }] };
  const taints = isTainted === true && i === 1 ? [{ key: OUT_OF_SERVICE }] : [];
  const volume = {
    claimRef: { uid: `data-storage-${i}` },
    nodeAffinity: { required: { nodeSelectorTerms } },
  };
  return [
    object('Node', `m${i}`, { labels: { [tie]: `m${i}` } }, { taints }, ready),
    machines?.[i] === null
      ? object('Pod', `storage-${i}`, { labels }, {}, pending)
      : object('Pod', `storage-${i}`, { labels }, { nodeName: machines?.[i] ?? `m${i}` }),
    object('PersistentVolumeClaim', `data-storage-${i}`, {}),
    object('PersistentVolume', `v${i}`, {}, volume),
  ];
}

function planOf(cluster: Cluster, request: Partial<Request> = {}) {
  const { size = 3, replicas = size, dead = [1] } = cluster;
  const ordinals = Array.from({ length: size }, (_, i) => i);
  const annotations = { [SHRINK]: JSON.stringify(cluster.shrink) };
  const set = object('StatefulSet', 'storage', { annotations }, { replicas });
  const workload = workloadOf('shop', [set, ...ordinals.flatMap((i) => objectsOf(i, cluster))]);
  const members = ordinals
    .filter((i) => cluster.members?.[i] !== null)
    .map((i) => ({
      name: `storage-${i}`,
      state: 'active',
      status: dead.includes(i) ? 'down' : 'alive',
      ...cluster.members?.[i],
    }));
  return planFor({ ...workload, members, replicas: 3 }, { pods: ['storage-1'], ...request });
}

/** Returns the reason against a plan, or its steps with what each acts on. */
function plan(cluster: Cluster, request: Partial<Request> = {}): string {
  const result = planOf(cluster, request);
  if (result.kind !== 'steps') return `${result.kind}: ${result.why}`;
  return result.steps.map(({ kind, text }) => [kind, ...(text.match(/\d/g) ?? [])].join(' ')).join(', ');
}

const ZONAL = { tie: 'topology.kubernetes.io/zone' };
const SHRINKING = { size: 6, shrink: { pods: ['storage-1'], size: 5, claimUids: ['data-storage-1'] } };

it.each<[string, Cluster, string]>([
  ['a dead local volume is deleted', {}, 'taint 1, discard 1, wait 1'],
  ['a released pod loses only its claim', { machines: { 1: null } }, 'discard 1, wait 1'],
  ['a machine is tainted once', { isTainted: true }, 'discard 1, wait 1'],
  ['a network volume stays, even in a zone without machines', ZONAL, 'taint 1, wait 1'],
  ['a volume with an unknown tie stays', { tie: 'example.org/rack' }, 'taint 1, wait 1'],
  [
    "a removed member's volume goes",
    { ...ZONAL, size: 4, members: { 1: null } },
    'taint 1, discard 1, wait 1',
  ],
  ['a refilling pod is left alone', { dead: [], members: { 1: { state: 'refilling' } } }, 'wait 1'],
  ['a joining pod is left alone', { dead: [], members: { 1: null } }, 'wait 1'],
  ['a healthy pod is left alone', { dead: [2] }, ''],
])('in a replacement, %s', (_, cluster, steps) => {
  expect(plan(cluster)).toBe(steps);
});

it.each<[string, Cluster, string]>([
  [
    'deletes the claim last',
    { size: 6 },
    'record, remove 1, wait, scale 5, wait 5, taint 1, discard 1, wait 1',
  ],
  ['does not scale if no pod can leave', { size: 4 }, 'record, remove 1, wait, taint 1, discard 1, wait 1'],
  [
    'removes once',
    { ...SHRINKING, members: { 1: { removed: true } } },
    'wait, scale 5, wait 5, taint 1, discard 1, wait 1',
  ],
  ['scales once', { ...SHRINKING, replicas: 5, members: { 1: null } }, 'wait 5, taint 1, discard 1, wait 1'],
  [
    'deletes the old volume on a new machine',
    { ...SHRINKING, ...ZONAL, replicas: 5, members: { 1: null, 5: null }, machines: { 1: 'm5' } },
    'discard 1, wait 1',
  ],
  ['spares a member that came back', { ...SHRINKING, dead: [] }, ''],
])('a shrink %s', (_, cluster, steps) => {
  expect(plan(cluster, { shrink: true })).toBe(steps);
});

it('a shrink by the last pod needs no other to leave', () => {
  expect(plan({ size: 4, dead: [3] }, { pods: ['storage-3'], shrink: true })).toBe(
    'record, remove 3, wait, scale 3, taint 3, discard 3',
  );
});

it.each<[RegExp, Cluster]>([
  [/^unclear.*m1 is Ready/, { dead: [], members: { 1: { status: 'down' } } }],
  [/^unclear.*not count it as down/, { members: { 1: { status: 'alive' } } }],
  [/^refused.*no majority can/, { dead: [1, 2] }],
  [/^unclear.*m1, which is Ready/, { dead: [], members: { 1: { status: 'down' } }, machines: { 1: null } }],
  [
    /^refused.*delete pod storage-3$/,
    { size: 4, dead: [], members: { 1: { status: 'down' }, 3: null }, machines: { 1: null, 3: 'm1' } },
  ],
])('nothing is deleted where %s', (why, cluster) => {
  expect(plan(cluster)).toMatch(why);
  expect(plan(cluster, { shrink: true, loseData: true })).toMatch(why);
});

it.each<[string, Cluster, Partial<Request>, Partial<Request>]>([
  ['without --shrink', {}, { shrink: true }, {}],
  ['name them as well', { size: 6, dead: [1, 4] }, {}, { pods: ['storage-1', 'storage-4'], loseData: true }],
  [
    'give --shrink',
    { size: 4, replicas: 3, dead: [3] },
    { pods: ['storage-3'] },
    { pods: ['storage-3'], shrink: true },
  ],
])('the advice "%s" leads to a plan', (advice, cluster, refused, advised) => {
  expect(plan(cluster, refused)).toContain(advice);
  expect(plan(cluster, advised)).toContain('discard');
});

const BOTH = { pods: ['storage-1', 'storage-4'] };

it.each<[string, Cluster, Partial<Request>]>([
  ['storage-1 and storage-4', { size: 6, dead: [1, 4] }, BOTH],
  ['storage-1 and storage-4', { size: 6, dead: [1, 4] }, { ...BOTH, shrink: true }],
  ['storage-1 and the lost disk of storage-4', { size: 6, members: { 4: { state: 'refilling' } } }, {}],
  [
    'storage-1 and a disk that may have been replaced during the outage',
    { size: 6, members: { 1: { missedEpochs: 2 } } },
    {},
  ],
  [
    'storage-1 and the lost disk of storage-4',
    { size: 6, dead: [1, 4], members: { 4: { removed: true } } },
    BOTH,
  ],
])('giving up %s needs --lose-data (%#)', (disks, cluster, request) => {
  expect(plan(cluster, request)).toMatch(
    new RegExp(`^refused.*${disks} may have the only copies .* or give --lose-data$`),
  );
  expect(plan(cluster, { ...request, loseData: true })).toContain('discard');
});

const REPAIRED = { dead: [], members: { 1: { status: 'down' } } } as const;

it.each<[string, Cluster, boolean]>([
  ['is still dead', {}, true],
  ['is Ready again', { ...REPAIRED, ...ZONAL }, false],
  ['is Ready again, with the local volume', REPAIRED, false],
])('a pod without a machine is told how to remove the taint of one that %s', (_, cluster, asksForMachine) => {
  const said = JSON.stringify(planOf({ ...cluster, isTainted: true, machines: { 1: null } }));
  expect(said).toContain(`kubectl taint node m1 ${OUT_OF_SERVICE}-`);
  expect(said.includes('Add one')).toBe(asksForMachine);
});

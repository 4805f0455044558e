import { consequencesOf } from '@circlet/shared/api/availability.ts';
import type { ClusterEvent } from '@circlet/shared/protocol/operator-node/diagnostics.ts';
import { isRemoved, replicasChangeOf, type Ring } from '@circlet/shared/ring/topology.ts';
import { availabilityOf, isRefilling } from '../availability.ts';
import { busOutage } from '../outage.ts';
import type { ClusterView, DiagnosticsPort } from '../port.ts';

/** A present state, worded as the event that leads to it. It has a time only if the nodes report one. */
export type ClusterCondition = Omit<ClusterEvent, 'atMs'> & {
  readonly isNormal: boolean;
  readonly atMs?: number;
};

type Wording = readonly [kind: string, text: string];

function either(
  topic: string,
  process: string,
  isNormal: boolean,
  normal: Wording,
  other: Wording,
): ClusterCondition {
  const [kind, text] = isNormal ? normal : other;
  return { topic, process, isNormal, kind, text: `${process} ${text}`.trim() };
}

/** Returns what a coordinator knows of the cluster now. Without NATS, it knows nothing of the nodes. */
export function conditionsOf(view: ClusterView, coordinator: string): ClusterCondition[] {
  const { ring } = view;
  const hasBus = busOutage(view) === undefined;
  const bus = either(
    'bus',
    coordinator,
    hasBus,
    ['bus_up', 'reached NATS again.'],
    ['bus_down', 'lost NATS.'],
  );
  if (ring === undefined || !hasBus || !view.isSettled || view.busFault === 'recovering') return [bus];
  const nodes = ring.topology.members.flatMap(({ name }) => ofNode(view, ring, name));
  return [bus, ...nodes, ofKeys(view, ring), ofMove(ring), ...ofBackups(view, ring)];
}

/** How long a node may take to find NATS again, for example because a DNS cache has the old address of a server. */
const RECONNECT_MS = 60_000;

/** Returns whether the coordinator's outage of NATS has ended so lately that the nodes' may still last. */
export function hasJustRegainedBus({ name, events, cluster }: DiagnosticsPort, nowMs: number): boolean {
  if (cluster.busFault === 'recovering') return true;
  const last = events.last({ topic: 'bus', process: name }, nowMs);
  return last?.kind === 'bus_up' && Math.abs(nowMs - last.atMs) < RECONNECT_MS;
}

function ofNode(view: ClusterView, ring: Ring, name: string): ClusterCondition[] {
  const { reachable, lastReport } = view.node(name);
  const liveness = either(
    'liveness',
    name,
    reachable,
    ['node_up', 'is up again.'],
    ['node_down', 'stopped answering.'],
  );
  // A node that joins has not answered yet.
  if (!reachable) return lastReport === undefined && ring.member(name)?.state === 'joining' ? [] : [liveness];
  if (lastReport?.ready !== true) return [];
  return [
    liveness,
    either(
      'disk',
      name,
      lastReport.writable,
      ['disk_has_room', 'can write to its disk again.'],
      ['disk_full', 'cannot write: its disk is full, or its files are gone.'],
    ),
    either(
      'refill',
      name,
      !isRefilling(view, ring, name),
      ['refilled', 'finished its refill.'],
      ['refilling', 'began to refill lost data.'],
    ),
  ];
}

function ofKeys(view: ClusterView, ring: Ring): ClusterCondition {
  const { unavailable } = availabilityOf(view, ring);
  const [gravest = ''] = unavailable === undefined ? [] : consequencesOf(unavailable);
  return either(
    'keys',
    '',
    unavailable === undefined,
    ['available', 'All keys are available again.'],
    ['unavailable', gravest],
  );
}

function ofMove({ topology, isMoving }: Ring): ClusterCondition {
  const { members, replicas } = topology;
  const change = replicasChangeOf(topology);
  const reasons = members
    .filter(({ state }) => state === 'joining' || state === 'leaving')
    .map((member) => `${member.name} is ${isRemoved(member) ? 'being removed' : member.state}`);
  if (change !== undefined) reasons.push(`N changes from ${change.from} to ${change.to}`);
  return either(
    'move',
    '',
    !isMoving,
    ['moved', `The move ended. Nodes: ${members.length}, N=${replicas}.`],
    ['moving', `Data began to move${reasons.length === 0 ? '' : `: ${reasons.join(', ')}`}.`],
  );
}

function ofBackups(view: ClusterView, ring: Ring): ClusterCondition[] {
  const reports = ring.topology.members.map(({ name }) => view.node(name).lastBackups);
  return (['complete', 'degraded', 'torn'] as const).flatMap((how) => {
    const atMs = Math.max(
      ...reports.map((each) => (how === 'torn' ? each?.attempts?.tornMs : each?.[`${how}Ms`]) ?? 0),
    );
    const text = `The cluster made a ${how} backup.`;
    return atMs === 0
      ? []
      : { topic: `${how} backup`, process: '', isNormal: false, kind: 'backed_up', text, atMs };
  });
}

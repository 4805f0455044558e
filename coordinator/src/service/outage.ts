import type { OUTAGE_REASONS } from '@circlet/shared/api/codes.ts';
import { majorityOf, tooFewMembers } from '@circlet/shared/ring/too-few-members.ts';
import type { ClusterView } from './port.ts';
import type { Problem } from './problems.ts';

/**
 * Why a coordinator cannot reach enough replicas. Any client may see it, so it counts pods and does not name
 * them.
 */
export interface Outage {
  readonly reason: (typeof OUTAGE_REASONS)[number];
  readonly detail: string;
}

/**
 * Returns the outage that fails every write with the default quorum, on any key, or undefined if there is
 * none.
 */
export function writeOutage(view: ClusterView): Outage | undefined {
  const need = majorityOf(view.replicas);
  const members = view.ring?.topology.members ?? [];
  const writable = members.filter(({ name }) => obstacleOf(view, name, true) === undefined).length;
  return writable >= need ? busOutage(view) : outageOf(view, need, true);
}

const FOR_LACK_OF_REPLICAS: ReadonlySet<Problem['code']> = new Set([
  'quorum_unavailable',
  'incomplete_listing',
  'timeout',
  'not_ready',
]);

/** Adds the cause to a problem about missing replicas, if the coordinator knows the cause. */
export function withCause(problem: Problem, view: ClusterView): Problem {
  const { code, reason, need = 0, outcome } = problem;
  if (reason !== undefined || !FOR_LACK_OF_REPLICAS.has(code)) return problem;
  // Only a write has an outcome.
  const outage = outageOf(view, need, outcome !== undefined);
  if (outage === undefined) return problem;
  const advice = code === 'not_ready' ? 'Retry shortly, or use another coordinator.' : problem.detail;
  return { ...problem, reason: outage.reason, detail: `${outage.detail} ${advice}` };
}

function outageOf(view: ClusterView, need: number, isWrite: boolean): Outage | undefined {
  const bus = busOutage(view);
  if (bus !== undefined) return bus;
  // A coordinator that may subscribe but not publish stays connected and receives nothing.
  const members = view.ring?.topology.members ?? [];
  if (view.busFault === 'refused' && !members.some(({ name }) => view.node(name).reachable))
    return BUS_REFUSED;
  if (view.busSplit?.stranded.some((name) => !view.node(name).reachable) === true) return BUS_SPLIT;
  if (view.ring === undefined) return NO_TOPOLOGY;
  const tooFew = members.length < need ? tooFewMembers(members.length, view.replicas) : undefined;
  if (tooFew !== undefined) return { reason: 'too_few_members', detail: tooFew };
  const obstacles = members.map(({ name }) => obstacleOf(view, name, isWrite));
  const counted = OBSTACLES.map((each) => ({
    ...each,
    count: obstacles.filter((obstacle) => obstacle === each.reason).length,
  }))
    .filter(({ count }) => count > 0)
    .toSorted((a, b) => b.count - a.count);
  const [commonest] = counted;
  if (view.busFault === 'recovering' && commonest?.reason !== 'disk_full') return BUS_RECOVERING;
  if (commonest === undefined) return undefined;
  const parts = counted.map(({ count, one, many }) => `${count} ${count === 1 ? one : many}`);
  return { reason: commonest.reason, detail: `Of ${members.length} storage nodes, ${parts.join(' and ')}.` };
}

/** Returns the outage, if NATS keeps the coordinator from reaching any storage node. */
export function busOutage({ connected, busFault }: ClusterView): Outage | undefined {
  if (!connected) return busFault === 'refused' ? BUS_REFUSED : BUS_DOWN;
  return busFault === 'stalled' ? BUS_DOWN : undefined;
}

/** Like `busOutage`, but also while the nodes may still be reconnecting. */
export function recentBusOutage(view: ClusterView): Outage | undefined {
  return busOutage(view) ?? (view.busFault === 'recovering' ? BUS_RECOVERING : undefined);
}

const OBSTACLES = [
  { reason: 'nodes_down', one: 'does not answer', many: 'do not answer' },
  { reason: 'nodes_not_ready', one: 'is not ready', many: 'are not ready' },
  { reason: 'disk_full', one: 'has a full or missing disk', many: 'have full or missing disks' },
] as const;

function obstacleOf(view: ClusterView, name: string, isWrite: boolean): Outage['reason'] | undefined {
  const { reachable, lastReport } = view.node(name);
  if (!reachable) return 'nodes_down';
  if (lastReport?.ready !== true) return 'nodes_not_ready';
  return isWrite && !lastReport.writable ? 'disk_full' : undefined;
}

const BUS_DOWN: Outage = {
  reason: 'bus_down',
  detail: 'The coordinator cannot reach a NATS server, so the state of the storage nodes is unknown.',
};

const BUS_RECOVERING: Outage = {
  reason: 'bus_down',
  detail: 'NATS was unreachable until a moment ago, and the storage nodes may not have reconnected yet.',
};

const BUS_SPLIT: Outage = {
  reason: 'bus_down',
  detail:
    'The NATS servers have lost the routes between them: storage nodes are running, but on a server that is cut off from this coordinator.',
};

const BUS_REFUSED: Outage = {
  reason: 'bus_refused',
  detail:
    'NATS refuses the coordinator: its --cluster or --nats-nkey-file does not match the NATS configuration. See the coordinator log for details.',
};

const NO_TOPOLOGY: Outage = {
  reason: 'no_topology',
  detail:
    'No storage node has sent the coordinator a topology. The nodes are not running, are waiting for one of --initial-members, or use another --cluster or --secrets-file. New nodes also wait while their backup location is unreadable or has data: they then log founding_refused.',
};

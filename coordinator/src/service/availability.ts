import type { Obstacle, Unavailable } from '@circlet/shared/api/cluster.ts';
import type { MetricSample } from '@circlet/otel/metrics/instruments.ts';
import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { votersOf } from '../core/atomic/votes.ts';
import { majorityOfOwners } from '../core/request/quorum.ts';
import type { Placement, PlacementEnv } from '../core/write/placement.ts';
import { busOutage } from './outage.ts';
import type { ClusterView } from './port.ts';

export interface Availability {
  /** Undefined while every key can be used in every way. */
  readonly unavailable: Unavailable | undefined;
  /** The replicas of the affected vnodes that cannot do their part. Empty if NATS is the cause. */
  readonly causes: ReadonlyMap<string, Obstacle>;
}

const USES = ['write', 'read', 'quorumRead', 'atomic'] as const;

/** A ring has thousands of vnodes, and any token may ask, so the last result is kept. */
const known = new WeakMap<Ring, { readonly state: string; readonly result: Availability }>();

/** Predicts which requests with the default quorums fail through this coordinator. */
export function availabilityOf(view: ClusterView, ring: Ring): Availability {
  const isBusDown = busOutage(view) !== undefined;
  const obstacles = new Map<string, Obstacle[]>(
    ring.topology.members.map(({ name }) => [name, isBusDown ? ['down'] : obstaclesOf(view, ring, name)]),
  );
  const state = JSON.stringify([isBusDown, ...obstacles.values()]);
  const last = known.get(ring);
  if (last?.state === state) return last.result;
  const { unavailable, causes } = predict(view, ring, obstacles);
  const result = { unavailable, causes: isBusDown ? new Map<string, Obstacle>() : causes };
  known.set(ring, { state, result });
  return result;
}

export function availabilityMetrics(view: ClusterView): MetricSample[] {
  if (view.ring === undefined) return [];
  const { unavailable } = availabilityOf(view, view.ring);
  return USES.map((use) => ({
    name: 'circlet.unavailable',
    value: unavailable?.[use] ?? 0,
    attributes: { 'circlet.use': use === 'quorumRead' ? 'quorum_read' : use },
  }));
}

/** A node that fetches outside a move has lost commits, and serves no more than one that refills a lost disk. */
export function isRefilling(view: ClusterView, ring: Ring, name: string): boolean {
  const { epoch } = ring.topology;
  const { lastReport, reportEpoch = epoch } = view.node(name);
  // A report of another epoch may count the work of a move that has just ended or begun.
  const isFetching = reportEpoch === epoch && (lastReport?.filling.left ?? 0) > 0;
  return (isFetching && !ring.isMoving) || ring.member(name)?.state === 'refilling';
}

function obstaclesOf(view: ClusterView, ring: Ring, name: string): Obstacle[] {
  const { reachable, lastReport } = view.node(name);
  if (!reachable) return ['down'];
  if (lastReport?.ready !== true) return ['not_ready'];
  const full: Obstacle[] = lastReport.writable ? [] : ['disk_full'];
  return isRefilling(view, ring, name) ? [...full, 'refilling'] : full;
}

/** Places each write as its operation would, so that moves and changes of N count as they do there. */
function predict(
  view: ClusterView,
  ring: Ring,
  obstacles: ReadonlyMap<string, readonly Obstacle[]>,
): Availability {
  const causes = new Map<string, Obstacle>();
  const strict = majorityOfOwners(ring.topology.replicas, 0);
  const isWhole = [...obstacles.values()].flat().length === 0 && ring.owners(0).length >= strict.w;
  if (isWhole) return { unavailable: undefined, causes };
  const sloppy = { ...strict, pw: 0, sloppy: true, levels: { w: 'quorum' as const } };
  const serves = (name: string, despite?: Obstacle) =>
    obstacles.get(name)?.every((each) => each === despite) === true;
  const answers = (name: string) =>
    obstacles.get(name)?.every((each) => each === 'disk_full' || each === 'refilling') === true;
  const envOf = (despite?: Obstacle): PlacementEnv => ({
    ring,
    nowMs: 0,
    count: () => undefined,
    node: (name) => ({ isWritable: () => serves(name, despite) }),
  });
  const [writers, voters] = [envOf('refilling'), envOf()];
  const unavailable: Unavailable = { write: 0, read: 0, quorumRead: 0, atomic: 0, vnodes: [] };
  for (let vnode = 0; vnode < ring.vnodes; vnode++) {
    const preferences = view.preferences(vnode);
    const readers = preferences.owners.filter((name) => serves(name, 'disk_full')).length;
    const standIns = preferences.fallbacks.filter(answers).length;
    const fails = {
      write: withFallbacks(writers, preferences).verdict(sloppy).kind === 'impossible',
      read: readers === 0 || readers + standIns < strict.r,
      quorumRead: readers < strict.r,
      atomic: votersOf(voters, preferences).verdict(strict).kind === 'impossible',
    };
    const failing = USES.filter((use) => fails[use]);
    if (failing.length === 0) continue;
    for (const use of failing) unavailable[use] += 1 / ring.vnodes;
    unavailable.vnodes.push(vnode);
    for (const name of ring.writeReplicas(vnode)) {
      const obstacle = obstacles.get(name)?.[0];
      if (obstacle !== undefined) causes.set(name, obstacle);
    }
  }
  return { unavailable: unavailable.vnodes.length === 0 ? undefined : unavailable, causes };
}

function withFallbacks(env: PlacementEnv, preferences: PreferenceList): Placement {
  const placement = votersOf(env, preferences);
  const roles = [
    ['owner', preferences.owners],
    ['transition', preferences.transitionReplicas],
  ] as const;
  for (const [role, names] of roles)
    for (const [slot, name] of names.entries())
      if (name !== undefined && placement.targetOf(name) === undefined)
        placement.useFallback(env, slot, role);
  return placement;
}

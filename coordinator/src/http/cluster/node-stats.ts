import type { Liveness, NodeList } from '@circlet/shared/api/cluster.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import { JOB_DONE } from '@circlet/shared/protocol/operator-node/jobs.ts';
import type { MajorityLoss } from '@circlet/shared/protocol/node-node/majority-loss.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { ClusterView } from '../../service/port.ts';
import { isoTimeOf } from '../parse/http-date.ts';
import { availabilityOf, isRefilling } from '../../service/availability.ts';

/** The status of a storage node, from the topology, its own heartbeat acks and other nodes' reports. */
export type NodeSummary = NodeList['nodes'][number];

export function nodeStats(view: ClusterView, ring: Ring): NodeSummary[] {
  const { members, owners } = ring.topology;
  const vnodes = members.map(() => 0);
  for (const indexes of owners) for (const index of indexes) vnodes[index] = (vnodes[index] ?? 0) + 1;
  const { causes } = availabilityOf(view, ring);
  // A transfer asks every owner, so its pace says nothing about its end while one may be down.
  const isMemberDown = members.some(
    ({ name }) => !ring.isRemoved(name) && livenessOf(view, ring, name) === 'down',
  );
  return members.map(({ name, disk, zone, weight, state }, index) => {
    const { reachable, lastReport, liveKeys, jobs, majorityLoss, freeBytes, engine, natsZone, slow } =
      view.node(name);
    const downSince = reachable ? null : isoTimeOf(lastReport?.wallMs);
    return {
      name,
      id: disk,
      zone,
      state: isRefilling(view, ring, name) ? 'refilling' : state,
      status: livenessOf(view, ring, name),
      // The last report of an unreachable node is out of date.
      ready: reachable ? (lastReport?.ready ?? null) : null,
      ...(ring.isRemoved(name) && { removed: true as const }),
      ...(downSince !== null && { downSince, missedEpochs: missedEpochsOf(view, ring, name) }),
      ...(reachable && lastReport?.writable === false && { diskFull: true as const }),
      ...(reachable && lastReport?.canCommit === false && { readOnly: true as const }),
      ...(reachable &&
        slow && { slow: { replyMs: Math.ceil(slow.replyMs), othersMs: Math.ceil(slow.othersMs) } }),
      ...(majorityLoss && { majorityLost: majorityLostOf(majorityLoss) }),
      ...(reachable &&
        jobs && {
          jobs: jobs.map((job) => ({
            name: job.name,
            percent: (100 * job.done) / JOB_DONE,
            leftMs: job.name === 'transfer' && isMemberDown ? null : (job.leftMs ?? null),
          })),
        }),
      obstacle: causes.get(name),
      freeBytes,
      engine,
      natsZone: reachable ? natsZone : undefined,
      weight,
      vnodes: vnodes[index] ?? 0,
      liveKeys: liveKeys ?? null,
      keys: lastReport?.keys ?? null,
      bytes: lastReport?.bytes ?? null,
      hints: {
        held: lastReport === undefined ? null : sum(lastReport.hintsHeld.map(({ keys }) => keys)),
        owed: hintsHeldFor(view, ring, name),
        oldestAgeMs:
          lastReport === undefined
            ? null
            : Math.max(0, ...lastReport.hintsHeld.map(({ oldestAgeMs }) => oldestAgeMs)),
      },
      backlog: backlogOf(view, ring, name, 'backlogs'),
      stalledBacklog: backlogOf(view, ring, name, 'stalledBacklogs'),
      intents: reachable && lastReport ? (lastReport.intents ?? { keys: 0, oldestAgeMs: 0 }) : undefined,
      reaping: { rows: lastReport?.reaping.dead ?? null, waitsFor: lastReport?.reaping.waitsFor ?? null },
      version: lastReport?.version ?? null,
    };
  });
}

export function missedEpochsOf(view: ClusterView, { topology: { epoch } }: Ring, name: string): number {
  return Math.max(0, epoch - (view.node(name).reportEpoch ?? epoch));
}

function majorityLostOf({ atMs, vnodes, nodes }: MajorityLoss): NonNullable<NodeSummary['majorityLost']> {
  return { at: isoTimeOf(atMs), vnodes, nodes: [...nodes] };
}

/**
 * Returns a node's status. It is `alive` only if this coordinator reaches it and it is ready. For an
 * unreachable node, the SWIM gossip of the reachable nodes decides, but what they consider alive is only
 * `suspect` here.
 */
export function livenessOf(view: ClusterView, ring: Ring, name: string): Liveness {
  const own = view.node(name);
  if (own.reachable) return own.lastReport?.ready === true ? 'alive' : 'suspect';
  let newest: HeartbeatAck['members'][number] | undefined;
  for (const { name: witness } of ring.topology.members) {
    const { reachable, lastReport } = view.node(witness);
    const heard = reachable ? lastReport?.members.find((member) => member.name === name) : undefined;
    if (heard !== undefined && (newest === undefined || isNewer(heard, newest))) newest = heard;
  }
  return newest === undefined || newest.status === 'down' ? 'down' : 'suspect';
}

type GossipEntry = Pick<HeartbeatAck['members'][number], 'status' | 'incarnation'>;

/**
 * Applies SWIM's precedence: the higher incarnation wins, which only the node itself can raise, and then the
 * worse status.
 */
function isNewer(a: GossipEntry, b: GossipEntry): boolean {
  return a.incarnation !== b.incarnation
    ? a.incarnation > b.incarnation
    : SEVERITY[a.status] > SEVERITY[b.status];
}

const SEVERITY: Record<GossipEntry['status'], number> = { alive: 0, suspect: 1, down: 2 };

function hintsHeldFor(view: ClusterView, ring: Ring, name: string): number | null {
  const pulses = ring.topology.members.flatMap((member) => view.node(member.name).lastReport ?? []);
  if (pulses.length === 0) return null;
  return sum(
    pulses.flatMap(({ hintsHeld }) =>
      hintsHeld.filter(({ target }) => target === name).map(({ keys }) => keys),
    ),
  );
}

function backlogOf(
  view: ClusterView,
  ring: Ring,
  name: string,
  which: 'backlogs' | 'stalledBacklogs',
): number | undefined {
  const senders = ring.topology.members
    .map((member) => view.node(member.name))
    .filter(({ reachable }) => reachable);
  const backlogs = senders
    .flatMap(({ lastReport }) => lastReport?.[which] ?? [])
    .filter((each) => each.name === name);
  return backlogs.length === 0 ? undefined : sum(backlogs.map(({ rows }) => rows));
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, n) => total + n, 0);
}

import { adviceOnMembers } from '@circlet/shared/api/change-advice.ts';
import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import {
  isRemoved,
  NO_NODE,
  replicasChangeOf,
  type Ring,
  type Topology,
} from '@circlet/shared/ring/topology.ts';
import { availabilityOf } from '../../service/availability.ts';
import type { ClusterView } from '../../service/port.ts';
import { livenessOf, nodeStats } from './node-stats.ts';
import { transferStats } from './transfer-stats.ts';

/** Returns the progress of the running move or refill. */
export function changeStatus(cluster: ClusterView, ring: Ring): ChangeStatus {
  const { epoch, move, members } = ring.topology;
  const isRefilling = members.some(({ state }) => state === 'refilling');
  // The leave of a removed member begins within a second of the change before it.
  const phase = move?.phase ?? (isRefilling ? 'refilling' : members.some(isRemoved) ? 'filling' : null);
  const transfers = transferStats(ring.topology, (name) => cluster.node(name).lastReport?.bytes);
  const replicasChange = replicasChangeOf(ring.topology);
  // Under a lower N, the remaining owners receive no new vnode, but they fetch what they have missed.
  const remaining = members
    .map(({ name }) => name)
    .filter((name) => ring.topology.owners.some((_, vnode) => ring.outlastsShrinking(vnode, name)));
  const receivers = [...new Set([...transfers.map(({ to }) => to), ...remaining])];
  const waitsFor = membersNotAlive(cluster, ring, members);
  const hints = awaitedHints(cluster, ring, receivers);
  const full = [...new Set([...receivers, ...hints.map(({ target }) => target)])].filter(
    (name) => !ring.isRemoved(name) && cluster.node(name).lastReport?.writable === false,
  );
  const holders = [...new Set(hints.map(({ holder }) => holder))];
  const advice = [
    ...about(
      waitsFor,
      (names) => `The change waits for members that are down or not ready (see "circlet status"): ${names}.`,
    ),
    ...memberAdvice(cluster, ring),
    ...about(full, (names) => `The change waits for room on ${names}: grow the volumes, or delete keys.`),
    ...about(holders, (names) => `Hints on ${names} must be delivered first: "circlet hints" shows them.`),
  ];
  return {
    epoch,
    phase,
    replicasChange,
    waitsFor,
    full,
    advice: phase === null || advice.length === 0 ? undefined : advice,
    transfers,
    later: move?.later.flat().filter((index) => index !== NO_NODE).length ?? 0,
    nodes: receivers.map((name) => {
      const filling = cluster.node(name).lastReport?.filling;
      return {
        name,
        status: livenessOf(cluster, ring, name),
        left: filling?.left ?? null,
        of: filling?.total ?? null,
        bytes: filling?.bytes ?? null,
      };
    }),
  };
}

function about(names: readonly string[], sentence: (names: string) => string): string[] {
  return names.length === 0 ? [] : [sentence(names.join(', '))];
}

export function memberAdvice(cluster: ClusterView, ring: Ring): string[] {
  const { topology } = ring;
  const { unavailable } = availabilityOf(cluster, ring);
  const summary = { replicas: topology.replicas, replicasChange: replicasChangeOf(topology), unavailable };
  return adviceOnMembers({ ...summary, platform: cluster.platform }, nodeStats(cluster, ring));
}

/** Returns the hints that can hold up the next phase (rules 6, 10 and 38), as far as heartbeats show. */
function awaitedHints(
  cluster: ClusterView,
  ring: Ring,
  receivers: readonly string[],
): readonly { readonly holder: string; readonly target: string }[] {
  const { move, members } = ring.topology;
  if (move === undefined) return [];
  return members.flatMap(({ name: holder, state }) => {
    const { reachable, lastReport } = cluster.node(holder);
    const mustDeliverAll = move.resize !== undefined || state === 'leaving';
    return (reachable ? (lastReport?.hintsHeld ?? []) : [])
      .filter(({ target }) => !ring.isRemoved(target))
      .filter(
        ({ target }) => mustDeliverAll || receivers.includes(move.phase === 'filling' ? target : holder),
      )
      .map(({ target }) => ({ holder, target }));
  });
}

/** Returns the members that are not alive. No change can finish without them. */
export function membersNotAlive(cluster: ClusterView, ring: Ring, members: Topology['members']): string[] {
  const awaited = members.filter((member) => !isRemoved(member)).map(({ name }) => name);
  return awaited.filter((name) => livenessOf(cluster, ring, name) !== 'alive');
}

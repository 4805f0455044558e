import type { ChangeStatus } from '@circlet/api/changes.ts';
import {
  isRemoved,
  NO_NODE,
  replicasChangeOf,
  type Ring,
  type Topology,
} from '@circlet/shared/ring/topology.ts';
import type { ClusterView } from '../../service/port.ts';
import { livenessOf } from './node-stats.ts';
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
  return {
    epoch,
    phase,
    replicasChange,
    waitsFor: membersNotAlive(cluster, ring, members),
    full: receivers.filter((name) => cluster.node(name).lastReport?.writable === false),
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

/** Returns the members that are not alive. No change can finish without them. */
export function membersNotAlive(cluster: ClusterView, ring: Ring, members: Topology['members']): string[] {
  const awaited = members.filter((member) => !isRemoved(member)).map(({ name }) => name);
  return awaited.filter((name) => livenessOf(cluster, ring, name) !== 'alive');
}

import type { Transport } from '@circlet/shared/host/ports.ts';
import type { ClusterState } from '../core/cluster/cluster-state.ts';
import type { ClusterView } from './port.ts';

/** The N that is reported until a topology is known. */
const REPLICAS_UNKNOWN = 3;

/**
 * Returns a live view of the cluster. The state is looked up on each access, because the machine may have
 * been replaced.
 */
export function clusterView(
  clusterId: string,
  version: string,
  clusterState: () => ClusterState,
  bus: Pick<Transport, 'fault' | 'split' | 'serverZone'> = {},
  platform?: ClusterView['platform'],
): ClusterView {
  return {
    clusterId,
    version,
    platform,
    get replicas() {
      return clusterState().ring?.topology.replicas ?? REPLICAS_UNKNOWN;
    },
    get ring() {
      return clusterState().ring;
    },
    get connected() {
      return clusterState().isConnected;
    },
    get busFault() {
      return bus.fault;
    },
    get busSplit() {
      return bus.split;
    },
    get zone() {
      return clusterState().zone;
    },
    get busZone() {
      return bus.serverZone;
    },
    get isSettled() {
      return clusterState().isSettled;
    },
    get bucketChanges() {
      return clusterState().bucketChanges;
    },
    node: (name) => clusterState().statusOf(name),
    preferences: (vnode) => clusterState().preferences(vnode),
  };
}

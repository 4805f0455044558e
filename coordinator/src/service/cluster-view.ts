import type { Transport } from '@circlet/shared/host/ports.ts';
import type { Membership } from '../core/cluster/cluster-state.ts';
import type { ClusterView } from './port.ts';

/** Shown until a topology is known. */
const REPLICAS_UNKNOWN = 3;

/** The cluster as a coordinator's machine sees it at each moment; the machine may be another one by then. */
export function clusterView(
  clusterId: string,
  version: string,
  membership: () => Membership,
  bus: Pick<Transport, 'fault'> = {},
): ClusterView {
  return {
    clusterId,
    version,
    get replicas() {
      return membership().ring?.topology.replicas ?? REPLICAS_UNKNOWN;
    },
    get ring() {
      return membership().ring;
    },
    get connected() {
      return membership().isConnected;
    },
    get busFault() {
      return bus.fault;
    },
    get isSettled() {
      return membership().isSettled;
    },
    node: (name) => membership().seen(name),
    preferences: (vnode) => membership().preferences(vnode),
  };
}

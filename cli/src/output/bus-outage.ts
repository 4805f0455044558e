import type { ClusterInfo } from '@circlet/client/index.ts';

/**
 * Returns the outage if the coordinator has lost NATS. It then reports every node as down, without knowing
 * their state.
 */
export function busOutageOf({ outage }: ClusterInfo): ClusterInfo['outage'] {
  return outage?.reason.startsWith('bus_') === true ? outage : undefined;
}

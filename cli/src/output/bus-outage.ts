import type { ClusterInfo } from '@circlet/client/index.ts';

/** A coordinator without NATS reports every node as down, but knows nothing of any. Undefined when it has NATS. */
export function busOutageOf({ outage }: ClusterInfo): ClusterInfo['outage'] {
  return outage?.reason.startsWith('bus_') === true ? outage : undefined;
}

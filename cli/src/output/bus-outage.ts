import type { ClusterInfo } from '@circlet/client/index.ts';
import { plural } from './human.ts';

/**
 * Returns the outage if the coordinator has lost NATS. It then reports every node as down, without knowing
 * their state.
 */
export function busOutageOf({ outage }: ClusterInfo): ClusterInfo['outage'] {
  return outage?.reason.startsWith('bus_') === true ? outage : undefined;
}

/** Returns a warning if NATS is split, even when every process has found its way to one side. */
export function busSplitWarnings({ busSplit }: ClusterInfo): string[] {
  if (busSplit === undefined) return [];
  const { servers, nodes } = busSplit;
  const stranded =
    nodes === 0
      ? ''
      : `, and ${plural(nodes, 'node that looks down is', 'nodes that look down are')} running there`;
  return [
    `${plural(servers, 'NATS server is', 'NATS servers are')} cut off from the coordinator's${stranded}. ` +
      'Restore the routes between the servers; the coordinator logs their addresses as nats_split.',
  ];
}

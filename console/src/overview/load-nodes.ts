import type { NodeList } from '@circlet/shared/api/cluster.ts';
import type { EventList } from '@circlet/shared/api/diagnostics.ts';
import { withMissingStores } from '@circlet/shared/api/missing-stores.ts';
import type { Session } from '../shell/session.ts';
import type { Node } from './findings.ts';

/** Loads the nodes, and finds out why any of them is read-only. */
export async function loadNodes(getJson: Session['getJson'], signal: AbortSignal): Promise<readonly Node[]> {
  const { nodes } = await getJson<NodeList>('/v1/cluster/nodes', signal);
  if (!nodes.some(({ diskFull }) => diskFull)) return nodes;
  const { events } = await getJson<EventList>('/v1/cluster/events', signal);
  return withMissingStores(nodes, events);
}

import type { ClusterState } from '../cluster/cluster-state.ts';

/**
 * Names the nodes and coordinators that are known to run a release without transactions (rule 55). Such a process fails
 * every request for a key that has an intent, so no transaction may begin while there is one.
 *
 * A node that has never answered this coordinator is not named, or any outage would stop transactions. That is safe: an
 * earlier release keeps a row with an intent, and neither shows nor overwrites its value.
 */
export function earlierProcesses(cluster: ClusterState): readonly string[] {
  const names = new Set<string>();
  for (const { name, peer, status } of cluster.members) {
    if (status.lastReport === undefined || cluster.ring?.isRemoved(name) === true) continue;
    if (!peer.can('transactions')) names.add(name);
    // The last report of a node that is down would name a coordinator long after its upgrade.
    if (cluster.isUsable(name))
      for (const each of status.lastReport.earlierCoordinators ?? []) names.add(each);
  }
  return [...names].toSorted();
}

/** Whether every node that has ever answered reads the holds of groups. Their leads look out for earlier coordinators (rule 59). */
export function canAllNodesGroup(cluster: ClusterState): boolean {
  return cluster.members.every(
    ({ name, peer, status }) =>
      peer.can('groups') || status.lastReport === undefined || cluster.ring?.isRemoved(name) === true,
  );
}

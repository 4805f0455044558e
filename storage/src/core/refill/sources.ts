import { lacksData, type Ring } from '@circlet/shared/ring/topology.ts';

/** A topology calls for a refill after a lost disk and during a move. Only the node itself knows of lost commits. */
export type RefillCause = 'topology' | 'lost_commits';

/** One unit of a refill: everything that one replica has of one vnode. */
export interface VnodeSource {
  readonly owner: string;
  readonly vnode: number;
}

/**
 * Returns the replicas from which a node must fetch each vnode in this topology:
 *
 *     it lost its disk      every other owner, because each write that the old disk acknowledged is on one of
 *     or its last commits   them (rule 13), and any transition replica, which may have the only copy left
 *     it is to own a slot   the slot's owner first, then the others, for rows that the owner lost unnoticed
 *     it now owns a slot    the previous owner once more, which is about to drop writes that only it received
 *     an owner is removed   every other replica while switching, because a previous owner may have the last copy
 *     N is being lowered    every other replica, in both phases: a smaller quorum must find every write (rule 38)
 *
 * A removed member is never a source. Whatever it acknowledged is on another owner (rule 45).
 */
export function sourcesOf(ring: Ring, name: string, cause: RefillCause): readonly VnodeSource[] {
  const hasLost = cause === 'lost_commits' || isRefilling(ring, name);
  if (!hasLost && !ring.isMoving) return [];
  const sources: VnodeSource[] = [];
  for (let vnode = 0; vnode < ring.vnodes; vnode++) {
    for (const owner of replicasToFetchFrom(ring, vnode, name, hasLost)) sources.push({ owner, vnode });
  }
  return sources;
}

function replicasToFetchFrom(ring: Ring, vnode: number, name: string, hasLost: boolean): readonly string[] {
  const owners = ring.owners(vnode);
  const slot = ring.slotOf(vnode, name);
  if (slot < 0) return [];
  const others = ring.writeReplicas(vnode).filter((replica) => replica !== name && !ring.isRemoved(replica));
  if (hasLost) return others;
  // Skip a refilling owner: its old rows come from the others, and both nodes of its slot received the later
  // writes.
  const isIntact = (owner: string | undefined): owner is string =>
    owner !== undefined && !lacksData(ring.member(owner));
  if (ring.outlastsShrinking(vnode, name)) return others.filter(isIntact);
  const phase = ring.topology.move?.phase;
  if (owners[slot] === name) {
    const lacksOwner = phase === 'switching' && owners.some((owner) => ring.isRemoved(owner));
    return (lacksOwner ? others : ring.previousOwners(vnode, name)).filter(isIntact);
  }
  return phase === 'filling' ? [owners[slot], ...owners.toSpliced(slot, 1)].filter(isIntact) : [];
}

function isRefilling(ring: Ring, name: string): boolean {
  return ring.member(name)?.state === 'refilling';
}

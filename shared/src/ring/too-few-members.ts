/** Returns a majority of N, the default for R and W. */
export function majorityOf(replicas: number): number {
  return Math.floor(replicas / 2) + 1;
}

/**
 * Returns a warning for the operator of a cluster with fewer members than N, or undefined if it has enough.
 */
export function tooFewMembers(members: number, replicas: number): string | undefined {
  if (members >= replicas) return undefined;
  const quorum = majorityOf(replicas);
  const effect =
    members < quorum
      ? `the default quorum of ${quorum} cannot be met, so every write without a smaller w fails`
      : `each key has only ${members} copies, and w=all fails`;
  const has = members === 1 ? '1 storage node' : `${members} storage nodes`;
  return `The cluster has ${has} for ${replicas} replicas: ${effect}. Add storage nodes, or lower N with "circlet cluster plan replicas ${members}".`;
}

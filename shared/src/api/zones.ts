export interface ZonedNode {
  readonly zone: string;
  readonly weight: number;
  readonly state: string;
}

/**
 * Returns a warning if a zone has more of the cluster's weight than it may have of each key's replicas. The nodes
 * of the other zones then hold the difference. Leaving nodes do not count.
 */
export function unevenZones(nodes: readonly ZonedNode[], replicas: number): string | undefined {
  const staying = nodes.filter(({ state }) => state !== 'leaving');
  // Every node holds every key anyway.
  if (staying.length <= replicas) return undefined;
  const weights = new Map<string, number>();
  for (const { zone, weight } of staying) weights.set(zone, (weights.get(zone) ?? 0) + weight);
  const total = staying.reduce((sum, { weight }) => sum + weight, 0);
  const replicasPerZone = Math.ceil(replicas / weights.size);
  if (Math.max(...weights.values()) * replicas <= total * replicasPerZone) return undefined;
  const measure = total === staying.length ? 'number of nodes' : 'total weight';
  const sizes = [...weights].map(([zone, weight]) => `${zone || 'no zone'}: ${weight}`).toSorted();
  return `The nodes of the smaller zones hold more data than the others, and fill first. Give each zone the same ${measure} (${sizes.join(', ')}).`;
}

/** Returns a warning if the loss of one zone of several would leave no majority to change the members. */
export function zoneWithHalf(nodes: readonly ZonedNode[]): string | undefined {
  const zones = nodes.filter(({ state }) => state !== 'leaving').map(({ zone }) => zone);
  const sizeOf = (zone: string) => zones.filter((each) => each === zone).length;
  const zone = zones.find((each) => 2 * sizeOf(each) >= zones.length);
  // No layout of two members survives the loss of one.
  if (zone === undefined || sizeOf(zone) === zones.length || zones.length < 3) return undefined;
  return `Zone ${zone} holds ${sizeOf(zone)} of the ${zones.length} members. If it is lost, the others are no majority, and cannot replace its nodes. Use at least three zones, each with fewer than half of the members.`;
}

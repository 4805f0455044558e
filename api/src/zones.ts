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

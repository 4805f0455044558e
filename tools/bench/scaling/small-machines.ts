import { ProcessLimits } from '../runner/cgroups.ts';
import { BenchCluster } from '../runner/cluster.ts';
import { Volumes } from '../volume/volumes.ts';

/** What each storage process may use, so that a dozen of them fit on one small machine. */
export type Limit =
  { readonly kind: 'cpu'; readonly percent: number } | { readonly kind: 'iops'; readonly iops: number };

export const CLIENTS_PER_NODE = 32;
/** A process waits for the rest of this period once it has used its share. The kernel's default of 100 ms would look like stalls. */
const PERIOD_US = 25_000;

export const titleOf = (limit: Limit): string =>
  limit.kind === 'iops' ? `${limit.iops} IOPS` : `${limit.percent}% of a core`;

/** Starts nodes that know their IOPS, and whose cache holds a small part of their keys. No limit applies yet. */
export function startOnSmallMachines(nodes: number, iops: number): Promise<BenchCluster> {
  const storage = { CIRCLET_DISK_IOPS: `${iops}`, CIRCLET_CACHE_KIB: '256' };
  return BenchCluster.start(CLIENTS_PER_NODE * nodes, {
    storage: nodes,
    envOfRole: { storage, coordinator: {} },
  });
}

export function limitsOf(limit: Limit): ProcessLimits {
  if (limit.kind === 'iops') return new Volumes(limit.iops);
  const quotaUs = (PERIOD_US * limit.percent) / 100;
  return new ProcessLimits('cpu', {
    v1: { 'cpu.cfs_period_us': PERIOD_US, 'cpu.cfs_quota_us': quotaUs },
    v2: { 'cpu.max': `${quotaUs} ${PERIOD_US}` },
  });
}

import { circletTarget } from '../peers/circlet.ts';
import { startEtcd } from '../peers/etcd.ts';
import type { Target } from '../peers/target.ts';
import { BenchCluster } from '../runner/cluster.ts';

/** The title of each store that the page compares, by its name in the samples. */
export const STORES = { circlet: 'SQLite', rocksdb: 'RocksDB', etcd: 'etcd' } as const;

/**
 * Returns a function for each of {@link STORES} that starts it. `nodes` has variables for Circlet's nodes, which run from
 * `root`, or from this checkout.
 */
export function startersOf(
  connections: number,
  nodes: Readonly<Record<string, string>> = {},
  root?: string,
): readonly (() => Promise<Target & AsyncDisposable>)[] {
  const circletOn = (name: string, engine: string) => async () => {
    const envOfRole = { storage: { ...nodes, CIRCLET_ENGINE: engine }, coordinator: {} };
    return circletTarget(name, await BenchCluster.start(connections, { envOfRole, root }));
  };
  return [circletOn('circlet', 'sqlite'), circletOn('rocksdb', 'rocksdb'), startEtcd];
}

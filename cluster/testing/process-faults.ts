import { nodes } from './client.ts';
import type { LocalCluster } from './local-cluster.ts';
import { until } from './until.ts';

/** Begins a fault of these processes. Returns the function that ends it and waits until all nodes serve. */
export type ProcessFault = (
  cluster: LocalCluster,
  ...names: readonly string[]
) => Promise<() => Promise<void>>;

export const kill: ProcessFault = async (cluster, ...names) => {
  await Promise.all(names.map((name) => cluster.supervisor.kill(name)));
  return async () => {
    await Promise.all(names.map((name) => cluster.supervisor.start(name)));
    await untilAllServe(cluster);
  };
};

export const freeze: ProcessFault = async (cluster, ...names) => {
  const pids = names.map((name) => cluster.pid(name));
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  return async () => {
    for (const pid of pids) process.kill(pid, 'SIGCONT');
    await untilAllServe(cluster);
  };
};

async function untilAllServe({ urls }: LocalCluster): Promise<void> {
  for (const each of urls)
    await until('all nodes are alive and active', async () =>
      (await nodes(each)).every(({ status, state }) => status === 'alive' && state === 'active'),
    );
}

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { changeStatus, clientAt } from '@circlet/cluster/testing/client.ts';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import type { BenchCluster } from './cluster.ts';
import { measureAll } from './load.ts';

/** The node that crashes or loses its disk. */
export const VICTIM = 'storage-1';
export const PHASE_MS_MAX = 3_600_000;

/** Restarts the victim with an empty disk, or joins a new node. Resolves when the refill or move has begun. */
export async function begin(cluster: BenchCluster, node: string): Promise<void> {
  const { supervisor, layout } = cluster.local;
  if (node === VICTIM) {
    await supervisor.kill(node);
    rmSync(join(layout.shape.dataDir, node), { recursive: true });
    await supervisor.start(node);
  } else {
    await supervisor.addStorage(node);
    await untilSucceeds('the join is committed', () => commitJoin(cluster, [node]));
  }
  await until('the transfer begins', () => isTransferring(cluster), 60_000);
}

/** Plans the join of running nodes, and commits that plan. */
async function commitJoin(cluster: BenchCluster, names: readonly string[]): Promise<void> {
  const [headers, body] = [{ 'content-type': 'application/json' }, JSON.stringify({ verb: 'join', names })];
  const post = (path: string) =>
    clientAt(adminOf(cluster)).request({ method: 'POST', path, headers, body, timeoutMs: 25_000 });
  const plan = JSON.parse(Buffer.from((await post('/v1/changes')).body).toString()) as { digest: string };
  await post(`/v1/changes/${plan.digest}`);
}

/** Starts the victim's first backup. Returns a check of whether it is done. */
export async function beginBackup(cluster: BenchCluster): Promise<() => Promise<boolean>> {
  const admin = clientAt(adminOf(cluster));
  await untilSucceeds('the backup is accepted', () =>
    admin.request({ method: 'POST', path: `/v1/backups/${VICTIM}` }),
  );
  return async () => cluster.logOf(VICTIM).some((line) => line.includes('backup_done'));
}

/** Deletes a thousandth of `keys`, and waits for the first reap round. Returns a check of whether all nodes have pruned. */
export async function beginPruning(
  cluster: BenchCluster,
  keys: number,
  nameOf: (n: number) => string,
): Promise<() => Promise<boolean>> {
  const client = clientAt(cluster.local.urls[0]);
  const remove = (_: number, n: number) => client.delete('bench', nameOf(n), { w: 'all' });
  await measureAll({ clients: 16, operations: Math.ceil(keys / 1000), run: remove });
  const read = async <T>(path: string) =>
    JSON.parse(Buffer.from((await client.request({ method: 'GET', path })).body).toString()) as T;
  const hasEnded = async () =>
    (await read<{ reaping: { lastAt: unknown } }>('/v1/cluster')).reaping.lastAt !== null;
  await until('a round has ended', hasEnded, PHASE_MS_MAX);
  return async () =>
    (await read<{ nodes: { reaping: { waitsFor: string } }[] }>('/v1/cluster/nodes')).nodes.every(
      ({ reaping }) => reaping.waitsFor !== 'start',
    );
}

/** Returns how far a node has got with a job, or 0 if the job is not running. */
export async function percentOf({ local }: BenchCluster, node: string, job: string): Promise<number> {
  const response = await fetch(`${local.urls[0]}/v1/cluster/nodes`);
  const { nodes } = (await response.json()) as {
    nodes: { name: string; jobs?: { name: string; percent: number }[] }[];
  };
  return nodes.find(({ name }) => name === node)?.jobs?.find(({ name }) => name === job)?.percent ?? 0;
}

function adminOf({ local }: BenchCluster): string {
  return `http://127.0.0.1:${local.layout.coordinators[0]?.adminPort}`;
}

export async function isTransferring(cluster: BenchCluster): Promise<boolean> {
  return (await changeStatus(adminOf(cluster))).phase !== null;
}

export async function gauge(
  { local }: BenchCluster,
  node: string,
  metric: string,
): Promise<number | undefined> {
  const pod = local.supervisor.storage.find(({ name }) => name === node);
  const response = await fetch(`http://127.0.0.1:${must(pod, `${node} is a node`).metricsPort}/metrics`);
  const value = new RegExp(String.raw`^${metric}\S* (\S+)$`, 'm').exec(await response.text())?.[1];
  return value === undefined ? undefined : Number(value);
}

import { readFileSync, writeFileSync } from 'node:fs';
import { parse } from 'yaml';
import { BenchCluster } from '../runner/cluster.ts';
import { peakMiB } from '../runner/cpu.ts';
import { print } from '../runner/report.ts';
import { fill } from './loads.ts';
import { capMemory } from './memory-cap.ts';

export const LIMITS_MIB = {
  coordinator: limitOf('coordinator/deployment.yaml'),
  storage: limitOf('storage/stateful-set.yaml'),
  nats: limitOf('nats/stateful-set.yaml'),
};

/**
 * Starts a cluster with default settings, each pod under the memory limit of its manifest, and fills it for the
 * loads. It ends with `running`.
 */
export async function startCappedCluster(
  running: AsyncDisposableStack,
  isCapped = true,
): Promise<BenchCluster> {
  const limits = Object.fromEntries([0, 1, 2].map((i) => [`storage-${i}`, LIMITS_MIB.storage]));
  const cap = isCapped
    ? capMemory({ ...limits, 'coordinator-0': LIMITS_MIB.coordinator })
    : 'disabled by --uncapped';
  if (typeof cap === 'string') print(`No memory cgroups: ${cap}`);
  else running.defer(() => cap.remove());
  // As in a container with a read-only file system, each pod compiles its own sources.
  const env = { NODE_DISABLE_COMPILE_CACHE: '1', ...(typeof cap === 'string' ? {} : cap.env) };
  const cluster = running.use(await BenchCluster.start(1, { env }));
  await fill(cluster.http);
  return cluster;
}

/** Returns the environment in which the named storage nodes have the memory limit of their manifest, page cache included. */
export function cappedNodes(
  running: AsyncDisposableStack,
  names = ['storage-0', 'storage-1', 'storage-2'],
): Readonly<Record<string, string>> {
  const cap = capMemory(Object.fromEntries(names.map((name) => [name, LIMITS_MIB.storage])));
  if (typeof cap === 'string') print(`No memory cgroups: ${cap}`);
  else running.defer(() => cap.remove());
  return typeof cap === 'string' ? {} : cap.env;
}

/** Returns each role's peak resident MiB since the last call. Throws if a process has been killed. */
export function peaksOf({ servers }: BenchCluster): Readonly<Record<keyof typeof LIMITS_MIB, number>> {
  return {
    coordinator: takePeak(servers.coordinator),
    storage: takePeak(servers.storage),
    nats: takePeak(servers.nats),
  };
}

function takePeak(pids: readonly number[]): number {
  const peak = Math.max(...pids.map(peakMiB));
  // Resets the high-water mark: proc(5).
  for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, '5');
  return Math.round(peak);
}

function limitOf(manifest: string): number {
  const text = readFileSync(new URL(`../../../deploy/kustomize/base/${manifest}`, import.meta.url), 'utf8');
  const { spec } = parse(text) as {
    spec: { template: { spec: { containers: { resources: { limits: { memory: string } } }[] } } };
  };
  const limit = spec.template.spec.containers[0]?.resources.limits.memory ?? '';
  if (!limit.endsWith('Mi')) throw new Error(`${manifest} has no memory limit in Mi`);
  return Number.parseInt(limit, 10);
}

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { clientAt } from '@circlet/cluster/testing/client.ts';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { parse } from 'yaml';
import { peakMiB } from '../cpu.ts';
import { fill } from './loads.ts';
import { capMemory } from './memory-cap.ts';

/** Three storage pods and a coordinator with default settings, each under the memory limit of its manifest, filled for the loads. */
export interface CappedCluster {
  readonly cluster: LocalCluster;
  readonly port: number;
  /** Why the pods run without a cgroup, if they do. */
  readonly uncapped: string | undefined;
  /** Returns the peak resident MiB since the last call. Throws if a process has been killed. */
  peaks(): Readonly<Record<keyof typeof LIMITS_MIB, number>>;
  /** Returns the number of lines that the coordinator has logged. */
  logLines(): number;
  down(): Promise<void>;
}

export const LIMITS_MIB = {
  coordinator: limitOf('coordinator/deployment.yaml'),
  storage: limitOf('storage/stateful-set.yaml'),
  nats: limitOf('nats/stateful-set.yaml'),
};

const STORAGE = ['storage-0', 'storage-1', 'storage-2'];
const COORDINATOR = 'coordinator-0';

export async function startCappedCluster(isCapped = true): Promise<CappedCluster> {
  const limits = Object.fromEntries(STORAGE.map((name) => [name, LIMITS_MIB.storage]));
  const cap = isCapped
    ? capMemory({ ...limits, [COORDINATOR]: LIMITS_MIB.coordinator })
    : 'disabled by --uncapped';
  const removeCap = () => (typeof cap === 'string' ? undefined : cap.remove());
  // As in a container with a read-only file system, each pod compiles its own sources.
  const env = { NODE_DISABLE_COMPILE_CACHE: '1', ...(typeof cap === 'string' ? {} : cap.env) };
  const cluster = await startLocalCluster({ storage: STORAGE.length, env });
  const down = async () => {
    await cluster.down();
    removeCap();
  };
  const [url = ''] = cluster.urls;
  const port = Number(new URL(url).port);
  try {
    await untilSucceeds('every owner accepts writes', () => clientAt(url).put('b', 'k', 'v', { w: 'all' }));
    await fill(port);
  } catch (error) {
    await down();
    throw error;
  }
  const peakOf = (name: string) => {
    const pid = cluster.pid(name);
    const peak = peakMiB(pid);
    // Resets the high-water mark: proc(5).
    writeFileSync(`/proc/${pid}/clear_refs`, '5');
    return Math.round(peak);
  };
  const log = join(cluster.layout.shape.dataDir, 'logs', `${COORDINATOR}.log`);
  return {
    cluster,
    port,
    uncapped: typeof cap === 'string' ? cap : undefined,
    peaks: () => ({
      coordinator: peakOf(COORDINATOR),
      storage: Math.max(...STORAGE.map(peakOf)),
      nats: Math.max(...cluster.layout.nats.map(({ name }) => peakOf(name))),
    }),
    logLines: () => readFileSync(log, 'utf8').split('\n').length - 1,
    down,
  };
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

import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { circletOutput } from '@circlet/cluster/testing/circlet.ts';
import { assert } from '@circlet/shared/assert.ts';
import { circletTarget } from '../peers/circlet.ts';
import { BenchCluster } from '../runner/cluster.ts';
import { loadUntil, measureAll, statusOf } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { Samples } from '../runner/rounds.ts';
import { IdleKeys } from '../scaling/clients.ts';
import { CloudVolumes } from './cloud-volumes.ts';
import { PageCaches } from './page-caches.ts';

export interface RolloutOptions {
  readonly engine: string;
  readonly nodes: number;
  readonly coordinators: number;
  readonly zones: number;
  /** Of each volume. */
  readonly iops: number;
  /** A third of the requests are overwrites, and the others gets. */
  readonly perSecond: number;
}

const KEYS = 500_000;
/** Together a tenth of the store on each of six nodes. */
const CACHES = { engineKiB: 2_048, kernelBytes: 10 * 2 ** 20 };
const VALUE = randomBytes(256);
const WARM_UP_REQUESTS = 30_000;
const USUAL_MS = 20_000;
/** About as long as Kubernetes takes to replace a pod. */
const AWAY_MS = 10_000;

/** Restarts each node of a cold cluster in turn, beside requests that are not retried. If one fails, the exit code is 1. */
export async function measureRollout(options: RolloutOptions): Promise<Samples> {
  const { engine, nodes, coordinators, zones, iops, perSecond } = options;
  const storage = {
    CIRCLET_ENGINE: engine,
    CIRCLET_DISK_IOPS: `${iops}`,
    CIRCLET_CACHE_KIB: `${CACHES.engineKiB}`,
  };
  const shape = { storage: nodes, coordinators, zones, nats: zones, envOfRole: { storage, coordinator: {} } };
  await using cluster = await BenchCluster.start(768, shape);
  using volumes = new CloudVolumes();
  print(`${engine}: filling ${KEYS} keys`);
  const target = await circletTarget(engine, cluster);
  await target.fill(KEYS, VALUE);
  assert(target.restart !== undefined, 'the store can be moved');
  await target.restart((dataDir) => volumes.moveIn(dataDir));
  using caches = new PageCaches(CACHES.kernelBytes);
  caches.attach(cluster.servers.storage);
  volumes.evict();

  const idle = new IdleKeys(KEYS);
  const send = async (n: number) => {
    const [client, key] = [Math.floor(n / 3), idle.take()];
    await (n % 3 === 0 ? cluster.put(client, key, VALUE) : cluster.get(client, key)).catch((error: Error) => {
      print(`A request failed: ${statusOf(error)}`);
      throw error;
    });
    idle.give(key);
  };
  await measureAll({ clients: 16, operations: WARM_UP_REQUESTS, run: (_, n) => send(n) });
  volumes.limit(iops);

  const samples = new Samples();
  const phase = async (name: string, end: Promise<void>) => {
    const [beganMs, operationsBefore] = [performance.now(), volumes.operations];
    const load = await loadUntil(end, perSecond, send);
    const seconds = (performance.now() - beganMs) / 1_000;
    const figures = {
      ...load,
      seconds,
      iopsShare: (volumes.operations - operationsBefore) / seconds / nodes / iops,
    };
    print(`${engine} ${name}: ${JSON.stringify(figures)}`);
    samples.addAll(name, figures);
    if (load.failures > 0) process.exitCode = 1;
  };
  await phase('before', setTimeout(USUAL_MS));
  await phase('rolling', roll(cluster, caches));
  volumes.limit(0);
  return samples;
}

async function roll(cluster: BenchCluster, caches: PageCaches): Promise<void> {
  const { layout, supervisor } = cluster.local;
  for (const { name } of layout.storage) {
    print(`restarting ${name}`);
    const stopped = cluster.local.pid(name);
    await supervisor.stop(name);
    caches.empty(stopped);
    await setTimeout(AWAY_MS);
    await supervisor.start(name);
    caches.attach(cluster.servers.storage);
    await circletOutput(cluster.local, 'wait');
  }
}

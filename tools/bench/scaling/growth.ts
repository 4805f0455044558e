import { setTimeout } from 'node:timers/promises';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { commitJoin, isTransferring, PHASE_MS_MAX } from '../runner/background.ts';
import type { BenchCluster } from '../runner/cluster.ts';
import { measureAll } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { Samples } from '../runner/rounds.ts';
import { Clients, IdleKeys } from './clients.ts';
import { type Limit, limitsOf } from './small-machines.ts';

export interface GrowthOptions {
  readonly limit: Limit;
  readonly keys: number;
  readonly clients: number;
  /** How long the rate is measured before the move, and after it. */
  readonly seconds: number;
}

const ADDED = ['storage-3', 'storage-4', 'storage-5'];
const POLL_MS = 500;

/** Joins three nodes to a cluster of three while more clients overwrite keys than it can serve. Throws if a put is lost. */
export async function measureGrowth(
  cluster: BenchCluster,
  { limit, keys, clients: count, seconds }: GrowthOptions,
): Promise<Samples> {
  const versions = new Versions(cluster);
  const put = (client: number, key: number) => versions.put(client, key);
  await measureAll({ clients: 64, operations: keys, run: put });
  for (const name of ADDED) await cluster.local.supervisor.addStorage(name);
  await cluster.untilIdle();

  const samples = new Samples();
  {
    using machines = limitsOf(limit);
    machines.attach([...cluster.servers.storage, ...ADDED.map((name) => cluster.local.pid(name))]);
    const clients = new Clients(count, new IdleKeys(keys), put);
    const phase = async (name: string, end: Promise<unknown>) => {
      const beganMs = performance.now();
      const { perSecond, refused, failures } = await clients.during(end);
      const figures = {
        rate: perSecond,
        refused,
        failed: failures.length,
        seconds: (performance.now() - beganMs) / 1_000,
      };
      for (const [figure, value] of Object.entries(figures))
        samples.add(`${limit.kind} ${name} ${figure}`, value);
      print(
        `${limit.kind}, ${name}: ${perSecond.toFixed(0)} puts a second for ${figures.seconds.toFixed(0)} s, ` +
          `${refused} × 429, ${failures.length} other failures ${[...new Set(failures)].join(' ')}`,
      );
    };
    try {
      await phase('ramp', setTimeout(500 * seconds));
      await phase('before', setTimeout(1_000 * seconds));
      await phase('move', join(cluster));
      await phase('cleanup', setTimeout(1_000 * seconds));
      await phase('after', setTimeout(1_000 * seconds));
    } finally {
      await clients.stop();
    }
  }
  await measureAll({ clients: 16, operations: keys, run: (client, key) => versions.check(client, key) });
  return samples;
}

async function join(cluster: BenchCluster): Promise<void> {
  await untilSucceeds('the join is committed', () => commitJoin(cluster, ADDED), 60_000);
  await until('the move begins', () => isTransferring(cluster), 60_000);
  const hasEnded = async () => !(await isTransferring(cluster)) || (await setTimeout(POLL_MS, false));
  await until('the move ends', hasEnded, PHASE_MS_MAX);
}

const valueOf = (key: number, version: number) => Buffer.from(`<${key} ${version}>`.padEnd(256));

/** Numbers the values of each key, so that it can tell afterwards whether the last acknowledged one is there. */
class Versions {
  private readonly cluster: BenchCluster;
  private readonly acknowledged = new Map<number, number>();

  constructor(cluster: BenchCluster) {
    this.cluster = cluster;
  }

  async put(client: number, key: number): Promise<void> {
    const version = (this.acknowledged.get(key) ?? 0) + 1;
    await this.cluster.put(client, key, valueOf(key, version));
    this.acknowledged.set(key, version);
  }

  async check(client: number, key: number): Promise<void> {
    const version = this.acknowledged.get(key) ?? 0;
    const { body } = await this.cluster.get(client, key);
    // The next version is there if its put had an unknown outcome.
    if (![version, version + 1].some((each) => body.includes(valueOf(key, each))))
      throw new Error(`key ${key} has lost version ${version}`);
  }
}

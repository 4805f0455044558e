import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { assert } from '@circlet/shared/assert.ts';
import type { Target } from '../peers/target.ts';
import { nameOf } from '../runner/filled-store.ts';
import { measureAll } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { Samples } from '../runner/rounds.ts';
import { Clients, IdleKeys, type Send } from '../scaling/clients.ts';
import { CloudVolumes } from './cloud-volumes.ts';
import { PageCaches } from './page-caches.ts';

export interface DiskOptions {
  readonly keys: number;
  readonly valueBytes: number;
  readonly iops: number;
  /** The page cache of a cold node. */
  readonly cacheBytes: number;
  /** The length of the phases of cached overwrites and new keys, which must include the store's compactions. */
  readonly writeSeconds: number;
}

const CLIENTS = 96;
const WARM_UP_REQUESTS = 15_000;
const RAMP_MS = 3_000;
const COLD_SECONDS = 12;

/** Saturates the volumes of a store with each kind of request, and returns its rate and disk operations. */
export async function measureDiskOperations(target: Target, options: DiskOptions): Promise<Samples> {
  const { keys, valueBytes, iops, cacheBytes, writeSeconds } = options;
  const { cluster } = target;
  const idle = new IdleKeys(keys);
  const overwrite: Send = (client, key) => target.put(client, key, randomBytes(valueBytes));
  const get: Send = (client, key) => target.get(client, key);
  print(`${target.name}: filling ${keys} keys`);
  await target.fill(keys, randomBytes(valueBytes));
  using volumes = new CloudVolumes();
  const unlimited = async (send: Send) => {
    const run = (client: number, n: number) => send(client, Math.floor((n * keys) / WARM_UP_REQUESTS));
    await measureAll({ clients: CLIENTS, operations: WARM_UP_REQUESTS, run });
  };
  assert(target.restart !== undefined, 'the store can be moved');
  await target.restart((dataDir) => volumes.moveIn(dataDir));
  await unlimited(overwrite);
  await target.compact?.();

  const samples = new Samples();
  const phase = async (kind: string, send: Send, seconds: number) => {
    volumes.limit(iops);
    const clients = new Clients(CLIENTS, idle, send);
    await setTimeout(RAMP_MS);
    const operationsBefore = volumes.operations;
    const { perSecond, refused } = await clients.during(setTimeout(1_000 * seconds));
    const operations = volumes.operations - operationsBefore;
    const failures = await clients.stop();
    const [beganMs, compactionBefore] = [performance.now(), volumes.operations];
    await target.compact?.();
    const served = perSecond * seconds;
    const figures = {
      rate: served / (seconds + (performance.now() - beganMs) / 1_000),
      'rate before compaction': perSecond,
      operations: (operations + volumes.operations - compactionBefore) / served,
      refused,
      failed: failures.length,
    };
    volumes.limit(0);
    samples.addAll(`${target.name} ${kind}`, figures);
    print(`${target.name} ${kind}: ${JSON.stringify(figures)} ${[...new Set(failures)].join(', ')}`);
  };

  volumes.load();
  await phase('cached overwrite', overwrite, writeSeconds);
  // etcd maps its whole file into memory.
  if (cluster === undefined) return samples;
  using caches = new PageCaches(cacheBytes);
  caches.attach(cluster.servers.storage);
  volumes.evict();
  await unlimited(get);
  await phase('get', get, COLD_SECONDS);
  await phase('overwrite', overwrite, COLD_SECONDS);
  // A new name sorts between the old ones, as a random id does.
  const newName = () => nameOf(randomInt(keys)) + randomBytes(4).toString('hex');
  await phase('new key', (client) => cluster.put(client, newName(), randomBytes(valueBytes)), writeSeconds);
  return samples;
}

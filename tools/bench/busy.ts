import { join } from 'node:path';
import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { until } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { Command, Option } from 'commander';
import {
  begin,
  beginBackup,
  beginPruning,
  gauge,
  isTransferring,
  percentOf,
  PHASE_MS_MAX,
  VICTIM,
} from './runner/background.ts';
import { BenchCluster } from './runner/cluster.ts';
import { discardTrees, fillInBatches, nameOf } from './runner/filled-store.ts';
import { openStoreIn } from './runner/node-stores.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { expectStatus, type Load, loadUntil, measure } from './runner/load.ts';
import { print } from './runner/report.ts';
import { Samples } from './runner/rounds.ts';
import { Volumes } from './volume/volumes.ts';

type Options = Record<'keys' | 'missed' | 'valueBytes', number> & {
  rates: string[];
  volume?: number;
  only?: string[];
  against?: string;
};

/** A job that has begun, and the rows that it must handle on one node. */
interface Job {
  readonly rows: number;
  readonly isDone: () => Promise<boolean>;
}

const CONNECTIONS = 256;
const WARM_UP_MS = 5_000;
const USUAL_MS = 8_000;
const POLL_MS = 100;

/** Each begins a job. They run in this order, because `join` leaves four nodes, and only four have room for hints. */
const JOBS: Readonly<Record<string, (cluster: BenchCluster, options: Options) => Promise<Job>>> = {
  async scrub(cluster, { keys }) {
    const rows = Math.min(keys / 10, 10_000);
    const scrubbed = async () => (keys * (await percentOf(cluster, VICTIM, 'scrub'))) / 100;
    const before = await scrubbed();
    return { rows, isDone: async () => Math.abs((await scrubbed()) - before) >= rows };
  },
  async prune(cluster, { keys }) {
    await putMany(cluster, 'doomed', Math.ceil(keys / 1000));
    return { rows: keys, isDone: await beginPruning(cluster, keys, (n) => `doomed-${nameOf(n)}`) };
  },
  async trees(cluster, { keys }) {
    const builds = cluster.treeBuilds(VICTIM);
    await cluster.local.supervisor.stop(VICTIM);
    const store = await openStoreIn(join(cluster.local.layout.shape.dataDir, VICTIM), 1024);
    discardTrees(store);
    store.close();
    await cluster.local.supervisor.start(VICTIM);
    return { rows: keys, isDone: async () => cluster.treeBuilds(VICTIM) > builds };
  },
  backup: async (cluster, { keys }) => ({ rows: keys, isDone: await beginBackup(cluster) }),
  async refill(cluster) {
    const rows = await keysOn(cluster, VICTIM);
    await begin(cluster, VICTIM);
    return { rows, isDone: async () => !(await isTransferring(cluster)) };
  },
  async repair(cluster, { missed }) {
    await missWrites(cluster, 'repair', missed);
    const hasAll = async () => (await keysOn(cluster, VICTIM)) >= (await keysOn(cluster, 'storage-0'));
    return { rows: missed, isDone: hasAll };
  },
  async join(cluster) {
    const rows = (await keysOn(cluster, VICTIM)) * (3 / 4);
    await begin(cluster, 'join');
    return { rows, isDone: async () => !(await isTransferring(cluster)) };
  },
  async hints(cluster, { missed }) {
    const names = cluster.local.supervisor.storage.map(({ name }) => name);
    if (names.length < 4) throw new Error('the job `hints` needs the job `join` before it');
    await missWrites(cluster, 'hints', missed);
    const countsOf = () => Promise.all(names.map((name) => gauge(cluster, name, 'circlet_hint_count')));
    return { rows: missed * (3 / 4), isDone: async () => (await countsOf()).every((count) => !count) };
  },
};

/** How long background work takes beside requests, and what it does to their latency. */
export const preset = new Command('busy')
  .option('--keys <n>', 'keys in the cluster', positive, 100_000)
  .option('--value-bytes <n>', 'size of a value', positive, 256)
  .option('--missed <n>', 'puts that a node misses before `repair` and `hints`', positive, 180_000)
  .option('--rates <n...>', 'requests a second, half of them puts; each gets a new cluster', ['0', '600'])
  .option('--volume <iops>', "limit each node's disk; needs root", positive)
  .addOption(new Option('--only <jobs...>', 'jobs to run').choices(Object.keys(JOBS)))
  .addOption(againstOption)
  .action(async (options: Options) => {
    for (const { name, root } of checkoutsOf(options)) await measureBusy(options, name, root);
  });

/** Each figure is under the name of its job and the rate of requests. */
async function measureBusy(options: Options, name: string, root?: string): Promise<void> {
  const samples = new Samples();
  for (const rate of options.rates.map((text) => (text === '0' ? 0 : positive(text)))) {
    print(`${name}: ${options.keys} keys, ${rate} requests a second`);
    // Pruning needs a reap round every minute, which would hold up the other jobs.
    const groups = Map.groupBy(options.only ?? Object.keys(JOBS), (job) => job === 'prune');
    for (const only of groups.values()) await measureJobs(root, rate, { ...options, only }, samples);
  }
}

async function measureJobs(
  root: string | undefined,
  rate: number,
  options: Options & { only: string[] },
  samples: Samples,
): Promise<void> {
  const { keys, valueBytes, only } = options;
  using volumes = options.volume === undefined ? undefined : new Volumes(options.volume);
  const storage = only.includes('prune') ? { CIRCLET_REAP_SECONDS: '60' } : {};
  await using cluster = await BenchCluster.start(CONNECTIONS, {
    root,
    envOfRole: { storage, coordinator: {} },
  });
  const limitDisks = () =>
    volumes?.attach(cluster.local.supervisor.storage.map(({ name }) => cluster.local.pid(name)));
  await cluster.fill(keys, valueBytes);
  await cluster.deriveContexts(keys);
  const value = Buffer.alloc(valueBytes, 8);
  const send = (n: number) =>
    n % 2 === 0 ? cluster.put(n, randomInt(keys), value) : cluster.get(n, randomInt(keys));
  if (rate > 0)
    await measure({ clients: 16, operations: Infinity, msMax: WARM_UP_MS, run: (_, n) => send(n) });
  limitDisks();
  const usual = rate > 0 ? await loadUntil(setTimeout(USUAL_MS), rate, send) : undefined;
  if (usual !== undefined)
    print(`  ${'no job'.padEnd(7)} p99 ${usual.p99Ms.toFixed(1)} ms, ${usual.failures} failed`);
  for (const [name, start] of Object.entries(JOBS).filter(([each]) => only.includes(each))) {
    const job = await start(cluster, options);
    limitDisks();
    const taking = secondsOf(job);
    const load = usual && (await loadUntil(taking, rate, send));
    const seconds = await taking;
    samples.add(`${name} ${rate} rows a second`, job.rows / seconds);
    samples.add(`${name} ${rate} seconds`, seconds);
    const cells = [`${seconds.toFixed(1)} s`, `${(job.rows / seconds).toFixed(0)} rows/s`];
    if (load !== undefined) {
      const p99Ratio = load.p99Ms / must(usual, 'a usual load').p99Ms;
      samples.add(`${name} ${rate} p99 ratio`, p99Ratio);
      samples.add(`${name} ${rate} failed`, load.failures);
      cells.push(...besideLoad(load, p99Ratio, seconds / samples.median(`${name} 0 seconds`)));
    }
    print(`  ${name.padEnd(7)} ${cells.join(', ')}`);
  }
}

function besideLoad({ p99Ms, failures }: Load, p99Ratio: number, timesIdle: number): readonly string[] {
  return [
    ...(Number.isNaN(timesIdle) ? [] : [`${timesIdle.toFixed(1)} times as long as idle`]),
    `p99 ${p99Ms.toFixed(1)} ms (${p99Ratio.toFixed(1)} times)`,
    `${failures} failed`,
  ];
}

async function secondsOf({ isDone }: Job): Promise<number> {
  const beganMs = performance.now();
  const isOver = async () => (await isDone()) || (await setTimeout(POLL_MS, false));
  await until('the job ends', isOver, PHASE_MS_MAX);
  return (performance.now() - beganMs) / 1000;
}

/** Puts new keys while the victim is stopped. */
async function missWrites(cluster: BenchCluster, prefix: string, keys: number): Promise<void> {
  await cluster.local.supervisor.stop(VICTIM);
  await putMany(cluster, prefix, keys);
  await cluster.local.supervisor.start(VICTIM);
}

async function putMany(cluster: BenchCluster, prefix: string, keys: number): Promise<void> {
  const put = { op: 'put', bucket: 'bench', valueBase64: Buffer.alloc(256).toString('base64') };
  await fillInBatches(keys, async (client, names) => {
    const body = JSON.stringify({ operations: names.map((name) => ({ ...put, key: `${prefix}-${name}` })) });
    const headers = { 'content-type': 'application/json' };
    expectStatus(await cluster.http.request(client, 'POST', '/v1/batch', Buffer.from(body), headers), 200);
  });
}

async function keysOn(cluster: BenchCluster, node: string): Promise<number> {
  return must(await gauge(cluster, node, 'circlet_store_keys'), `${node} reports its keys`);
}

import { randomInt } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { changeStatus, clientAt } from '@circlet/cluster/testing/client.ts';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { Command, Option } from 'commander';
import { BenchCluster } from './runner/cluster.ts';
import { cpuUs } from './runner/cpu.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { measureAll, poissonGapMs, sendUntil } from './runner/load.ts';
import { print } from './runner/report.ts';
import { quantile } from './runner/statistics.ts';

type Options = Record<'keys' | 'valueBytes' | 'reads', number> & { only?: string[]; against?: string };

const PHASES = ['crash', 'refill', 'busy-refill', 'busy-join', 'join'];
/** The node that crashes or loses its disk. */
const VICTIM = 'storage-1';
const WARM_UP_READS = 3_000;
const QUIET_MS = 6_000;
/** Longer than a node takes to consider itself idle. */
const PAUSE_MS = 1_500;
const SAMPLE_MS = 200;

/**
 * How fast a node rebuilds its Merkle trees after a crash, is refilled and joins, on an idle cluster and beside
 * reads, and how much that delays the reads.
 */
export const preset = new Command('bench:transfer')
  .option('--keys <n>', 'keys in the cluster', positive, 100_000)
  .option('--value-bytes <n>', 'size of a value', positive, 256)
  .option('--reads <n>', 'reads per second in the busy phases', positive, 200)
  .addOption(new Option('--only <phases...>', 'phases to run').choices(PHASES))
  .addOption(againstOption)
  .action(async (options: Options) => {
    const { keys, valueBytes, only = PHASES } = options;
    for (const { name, root } of checkoutsOf(options)) {
      await using cluster = await BenchCluster.start(64, { root });
      await cluster.fill(keys, valueBytes);
      const bytesPerKey = (await gauge(cluster, 'storage-0', 'circlet_store_size')) / keys;
      print(`${name}: ${keys} keys, which take ${bytesPerKey.toFixed(0)} B each on disk`);
      for (const phase of PHASES.filter((each) => only.includes(each))) {
        const result =
          phase === 'crash' ? crash(cluster, keys) : transfer(cluster, phase, bytesPerKey, options);
        print(`  ${phase.padEnd(12)} ${await result}`);
      }
    }
  });

/** Kills a node and restarts it. Measures from when it is ready until all its trees are. */
async function crash(cluster: BenchCluster, keys: number): Promise<string> {
  const builds = cluster.treeBuilds(VICTIM);
  await cluster.local.supervisor.kill(VICTIM);
  await cluster.local.supervisor.start(VICTIM);
  const pids = [cluster.local.pid(VICTIM)];
  const [readyMs, readyUs] = [performance.now(), cpuUs(pids)];
  await cluster.untilTreesBuilt(VICTIM, builds + 1);
  const seconds = (performance.now() - readyMs) / 1000;
  return `trees ready after ${seconds.toFixed(1)} s, ${((cpuUs(pids) - readyUs) / keys).toFixed(1)} µs CPU per row`;
}

async function transfer(
  cluster: BenchCluster,
  phase: string,
  bytesPerKey: number,
  { keys, reads }: Options,
): Promise<string> {
  const node = phase.endsWith('join') ? phase : VICTIM;
  if (!phase.startsWith('busy')) {
    await setTimeout(PAUSE_MS);
    await begin(cluster, node);
    return await watch(cluster, node, bytesPerKey);
  }
  const get = () => cluster.get(0, randomInt(keys));
  const readUntil = async (end: Promise<unknown>) => {
    const latencies = (await sendUntil(end, () => poissonGapMs(reads), get)).map(
      ({ sentMs, doneMs }) => doneMs - sentMs,
    );
    return { p50: quantile(latencies, 0.5), p99: quantile(latencies, 0.99) };
  };
  await measureAll({ clients: 1, operations: WARM_UP_READS, run: get });
  const quiet = await readUntil(setTimeout(QUIET_MS));
  await readUntil(begin(cluster, node));
  const speed = watch(cluster, node, bytesPerKey);
  const { p50, p99 } = await readUntil(speed);
  return [
    await speed,
    `GET p50 ${p50.toFixed(1)} ms (quiet ${quiet.p50.toFixed(1)})`,
    `p99 ${p99.toFixed(1)} ms (quiet ${quiet.p99.toFixed(1)}): ${(p99 / quiet.p99).toFixed(2)} times`,
  ].join(', ');
}

/** Restarts the victim with an empty disk, or joins a new node. Resolves when the refill or move has begun. */
async function begin(cluster: BenchCluster, node: string): Promise<void> {
  const { supervisor, layout } = cluster.local;
  if (node === VICTIM) {
    await supervisor.kill(node);
    rmSync(join(layout.shape.dataDir, node), { recursive: true });
    await supervisor.start(node);
  } else {
    await supervisor.addStorage(node);
    const [headers, body] = [
      { 'content-type': 'application/json' },
      JSON.stringify({ verb: 'join', names: [node] }),
    ];
    const post = (path: string) =>
      clientAt(adminOf(cluster)).request({ method: 'POST', path, headers, body, timeoutMs: 25_000 });
    await untilSucceeds('the join is committed', async () => {
      const plan = JSON.parse(Buffer.from((await post('/v1/changes')).body).toString()) as { digest: string };
      await post(`/v1/changes/${plan.digest}`);
    });
  }
  await until('the transfer begins', () => isTransferring(cluster), 60_000);
}

/**
 * Samples a node until the refill or move is over. Gives the rate and the node's CPU from the first row to the
 * last, and the whole duration, which includes the epoch changes.
 */
async function watch(cluster: BenchCluster, node: string, bytesPerKey: number): Promise<string> {
  const samples: { readonly atMs: number; readonly keys: number; readonly cpuUs: number }[] = [];
  for (let isOver = false; !isOver; await setTimeout(SAMPLE_MS)) {
    isOver = !(await isTransferring(cluster));
    const keys = await gauge(cluster, node, 'circlet_store_keys');
    samples.push({ keys, atMs: performance.now(), cpuUs: cpuUs([cluster.local.pid(node)]) });
  }
  const keys = samples.at(-1)?.keys ?? 0;
  const first = samples.findLast((sample) => sample.keys === 0) ?? samples[0];
  const last = samples.find((sample) => sample.keys === keys);
  if (first === undefined || last === undefined || first === last) return 'too short to measure';
  const rate = ((keys - first.keys) * bytesPerKey) / (last.atMs - first.atMs) / 1000;
  const rowUs = (last.cpuUs - first.cpuUs) / (keys - first.keys);
  const seconds = ((samples.at(-1)?.atMs ?? 0) - (samples[0]?.atMs ?? 0)) / 1000;
  return `${rate.toFixed(1)} MB/s, ${((keys * bytesPerKey) / 1e6).toFixed(0)} MB in ${seconds.toFixed(1)} s overall, ${rowUs.toFixed(0)} µs CPU per row`;
}

function adminOf({ local }: BenchCluster): string {
  return `http://127.0.0.1:${local.layout.coordinators[0]?.adminPort}`;
}

async function isTransferring(cluster: BenchCluster): Promise<boolean> {
  return (await changeStatus(adminOf(cluster))).phase !== null;
}

async function gauge({ local }: BenchCluster, node: string, metric: string): Promise<number> {
  const pod = local.supervisor.storage.find(({ name }) => name === node);
  const response = await fetch(`http://127.0.0.1:${must(pod, `${node} is a node`).metricsPort}/metrics`);
  const value = new RegExp(String.raw`^${metric}\S* (\S+)$`, 'm').exec(await response.text())?.[1];
  return Number(must(value, `${node} reports ${metric}`));
}

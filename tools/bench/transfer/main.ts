import { setTimeout } from 'node:timers/promises';
import { Command, Option } from 'commander';
import { againstOption } from '../checkout.ts';
import { positive } from '../numbers.ts';
import { type Contents, FilledCluster, type Sample } from './filled-cluster.ts';

/**
 * `npm run bench:transfer`: how fast a node rebuilds its Merkle trees after a crash, is refilled and joins, on
 * an idle cluster and beside reads, and how much that delays the reads.
 */
const PHASES = ['crash', 'refill', 'busy-refill', 'busy-join', 'join'] as const;
const options = new Command('bench:transfer')
  .option('--keys <n>', 'keys in the cluster', positive, 100_000)
  .option('--value-bytes <n>', 'size of a value', positive, 256)
  .option('--reads <n>', 'reads per second in the busy phases', positive, 200)
  .addOption(new Option('--only <phases...>', 'phases to run').choices(PHASES))
  .addOption(againstOption)
  .parse()
  .opts<Contents & { reads: number; only?: string[]; against?: string }>();

const WARM_UP_READS = 3_000;
const QUIET_MS = 6_000;
/** Longer than a node takes to consider itself idle. */
const PAUSE_MS = 1_500;

const print = (line: string) => process.stdout.write(`${line}\n`);

await run('circlet', undefined);
if (options.against !== undefined) await run('other', options.against);

async function run(target: string, root: string | undefined): Promise<void> {
  const phases = PHASES.filter((phase) => options.only?.includes(phase) ?? true);
  const cluster = await FilledCluster.start(options, root);
  try {
    const bytesPerKey = await cluster.fill();
    print(`${target}: ${options.keys} keys, which take ${bytesPerKey.toFixed(0)} B each on disk`);
    for (const phase of phases) {
      const result = phase === 'crash' ? await crash(cluster) : await transfer(cluster, phase, bytesPerKey);
      print(`  ${phase.padEnd(12)} ${result}`);
    }
  } finally {
    await cluster.stop();
  }
}

async function crash(cluster: FilledCluster): Promise<string> {
  const { ms, cpuUs } = await cluster.crash('storage-1');
  return `trees ready after ${(ms / 1000).toFixed(1)} s, ${(cpuUs / options.keys).toFixed(1)} µs CPU per row`;
}

async function transfer(cluster: FilledCluster, phase: string, bytesPerKey: number): Promise<string> {
  const isJoin = phase.endsWith('join');
  const node = isJoin ? phase : 'storage-1';
  const begin = () => (isJoin ? cluster.join(node) : cluster.wipe(node));
  if (!phase.startsWith('busy')) {
    await setTimeout(PAUSE_MS);
    await begin();
    return speedOf(await cluster.watch(node), bytesPerKey);
  }
  for (let n = 0; n < WARM_UP_READS; n++) await cluster.get(n);
  const quiet = await readUntil(cluster, setTimeout(QUIET_MS));
  const begun = begin();
  await readUntil(cluster, begun);
  const samples = cluster.watch(node);
  const busy = await readUntil(cluster, samples);
  const [p99, quietP99] = [quantile(busy, 0.99), quantile(quiet, 0.99)];
  return [
    speedOf(await samples, bytesPerKey),
    `GET p50 ${quantile(busy, 0.5).toFixed(1)} ms (quiet ${quantile(quiet, 0.5).toFixed(1)})`,
    `p99 ${p99.toFixed(1)} ms (quiet ${quietP99.toFixed(1)}): ${(p99 / quietP99).toFixed(2)} times`,
  ].join(', ');
}

/**
 * Gives the rate and the receiver's CPU from the first row to the last, and the whole duration, which includes
 * the epoch changes.
 */
function speedOf(samples: readonly Sample[], bytesPerKey: number): string {
  const keys = samples.at(-1)?.keys ?? 0;
  const first = samples.findLast((sample) => sample.keys === 0) ?? samples[0];
  const last = samples.find((sample) => sample.keys === keys);
  if (first === undefined || last === undefined || first === last) return 'too short to measure';
  const rate = ((keys - first.keys) * bytesPerKey) / (last.atMs - first.atMs) / 1000;
  const cpuUs = (last.cpuUs - first.cpuUs) / (keys - first.keys);
  const seconds = ((samples.at(-1)?.atMs ?? 0) - (samples[0]?.atMs ?? 0)) / 1000;
  return `${rate.toFixed(1)} MB/s, ${((keys * bytesPerKey) / 1e6).toFixed(0)} MB in ${seconds.toFixed(1)} s overall, ${cpuUs.toFixed(0)} µs CPU per row`;
}

/** Sends reads as Poisson arrivals until `end` settles. Returns their latencies in milliseconds. */
async function readUntil(cluster: FilledCluster, end: Promise<unknown>): Promise<readonly number[]> {
  const stop = new AbortController();
  const latencies: number[] = [];
  const failures: unknown[] = [];
  const read = async (n: number) => {
    const sentMs = performance.now();
    await cluster.get(n).catch((error: unknown) => failures.push(error));
    latencies.push(performance.now() - sentMs);
  };
  const send = async () => {
    const reads: Promise<void>[] = [];
    for (let dueMs = performance.now(); !stop.signal.aborted; ) {
      reads.push(read(reads.length));
      dueMs -= (1000 * Math.log(1 - Math.random())) / options.reads;
      await setTimeout(Math.max(0, dueMs - performance.now()));
    }
    await Promise.all(reads);
  };
  await Promise.all([send(), end.finally(() => stop.abort())]);
  if (failures.length > 0) throw new AggregateError(failures, `${failures.length} reads failed`);
  return latencies;
}

function quantile(values: readonly number[], fraction: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length * fraction)] ?? Number.NaN;
}

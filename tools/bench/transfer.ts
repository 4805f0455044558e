import { randomInt } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { until } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { Command, Option } from 'commander';
import { cappedNodes } from './overload/capped-cluster.ts';
import {
  begin,
  beginBackup,
  beginPruning,
  gauge,
  isTransferring,
  PHASE_MS_MAX,
  VICTIM,
} from './runner/background.ts';
import { BenchCluster } from './runner/cluster.ts';
import { childrenCpuUs, cpuUs, ownCpuUs, writtenBytes } from './runner/cpu.ts';
import { nameOf } from './runner/filled-store.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { measureAll, poissonGapMs, sendUntil } from './runner/load.ts';
import { print } from './runner/report.ts';
import { quantile } from './runner/statistics.ts';
import { loadSorted } from './sorted-load.ts';

type Options = Record<'keys' | 'valueBytes' | 'reads', number> & { only?: string[]; against?: string };

const WARM_UP_READS = 3_000;
const QUIET_MS = 6_000;
/** Lets the work of the last phase end. */
const PAUSE_MS = 1_500;
const SAMPLE_MS = 200;
const SCRUB_ROWS_PER_SECOND = 500;

/** What some processes did between two moments. */
interface Work {
  readonly rows: number;
  readonly ms: number;
  readonly cpuUs: number;
  readonly writtenBytes: number;
}

/** A filled cluster, and how to put work on it into words. */
interface Run extends Options {
  readonly cluster: BenchCluster;
  describe(work: Work): string;
}

/** In the order in which they run. A join adds a node, whose share the others then drop. */
const PHASES: Readonly<Record<string, (run: Run) => Promise<string>>> = {
  scrub,
  crash,
  refill: (run) => transfer(run, VICTIM),
  stop,
  'busy-refill': (run) => besideReads(run, VICTIM),
  backup,
  join: joinAndDrain,
  'busy-join': (run) => besideReads(run, 'busy-join'),
  reap,
};

/**
 * The work of a node that grows with its data: refills, moves, restores and the passes over all rows. Rates are in
 * megabytes of the store's file, beside those of SQLite alone. Nodes run within the memory limit of their manifest.
 */
export const preset = new Command('transfer')
  .option('--keys <n>', 'keys in the cluster', positive, 100_000)
  .option('--value-bytes <n>', 'size of a value', positive, 256)
  .option('--reads <n>', 'reads per second in the busy phases', positive, 200)
  .addOption(new Option('--only <phases...>', 'phases to run').choices(Object.keys(PHASES)))
  .addOption(againstOption)
  .action(async (options: Options) => {
    const { keys, valueBytes, only = Object.keys(PHASES) } = options;
    const floor = measureFloor(keys, valueBytes);
    for (const { name, root } of checkoutsOf(options)) {
      await using running = new AsyncDisposableStack();
      const names = ['storage-0', VICTIM, 'storage-2', 'join', 'busy-join'];
      const storage = { ...cappedNodes(running, names), CIRCLET_REAP_SECONDS: '60' };
      const cluster = running.use(
        await BenchCluster.start(64, { root, envOfRole: { storage, coordinator: {} } }),
      );
      await cluster.fill(keys, valueBytes);
      const bytesPerKey = (await mustGauge(cluster, 'storage-0', 'circlet_store_size')) / keys;
      print(`${name}: ${keys} keys, which take ${bytesPerKey.toFixed(0)} B each on disk`);
      const run = { ...options, cluster, describe: (work: Work) => describe(work, bytesPerKey, floor) };
      for (const [phase, measure] of Object.entries(PHASES))
        if (only.includes(phase)) print(`  ${phase.padEnd(12)} ${await measure(run)}`);
    }
  });

/** Prints the work of SQLite alone, and returns its rows per millisecond. */
function measureFloor(rows: number, valueBytes: number): number {
  const [beganMs, beganUs, written] = [performance.now(), ownCpuUs(), writtenBytes([process.pid])];
  // A row holds about 150 bytes besides its value.
  const bytes = loadSorted(rows, valueBytes + 150);
  const ms = performance.now() - beganMs;
  const work = { rows, ms, cpuUs: ownCpuUs() - beganUs, writtenBytes: writtenBytes([process.pid]) - written };
  print(`SQLite alone:  ${describe(work, bytes / rows, rows / ms)}`);
  return rows / ms;
}

function describe({ rows, ms, ...used }: Work, bytesPerRow: number, floorRowsPerMs: number): string {
  if (rows === 0) return 'too short to measure';
  return [
    `${((rows * bytesPerRow) / ms / 1000).toFixed(1)} MB/s`,
    `${(rows / ms / floorRowsPerMs).toFixed(2)} of the rows a second of SQLite alone`,
    `${(used.cpuUs / rows).toFixed(1)} µs CPU per row`,
    `writes ${(used.writtenBytes / rows / bytesPerRow).toFixed(1)} times the data`,
  ].join(', ');
}

/** An idle node does little else than scrub, so this is an upper bound. */
async function scrub({ cluster }: Run): Promise<string> {
  const pids = [cluster.local.pid(VICTIM)];
  const beganUs = cpuUs(pids);
  await setTimeout(QUIET_MS);
  return `at most ${((cpuUs(pids) - beganUs) / ((QUIET_MS / 1000) * SCRUB_ROWS_PER_SECOND)).toFixed(0)} µs CPU per row`;
}

/** Kills a node and restarts it. Measures until it is ready, and from then until it knows its keys, and so has its trees. */
async function crash({ cluster }: Run): Promise<string> {
  await cluster.local.supervisor.kill(VICTIM);
  const ready = await seconds(cluster.local.supervisor.start(VICTIM));
  const hasCounts = async () => (await gauge(cluster, VICTIM, 'circlet_store_live_keys')) !== undefined;
  return `ready after ${ready}, trees and counts ${await seconds(until('it has its counts', hasCounts, PHASE_MS_MAX))} later`;
}

async function stop({ cluster: { local } }: Run): Promise<string> {
  return `stopped in ${await seconds(local.supervisor.stop(VICTIM))}, ready again in ${await seconds(local.supervisor.start(VICTIM))}`;
}

/** Backs up a node, and restores that backup in its place. */
async function backup(run: Run): Promise<string> {
  const { cluster, keys: rows } = run;
  const { supervisor, layout } = cluster.local;
  const before = usageOf(cluster, [VICTIM]);
  const isDone = await beginBackup(cluster);
  await until('the backup is done', isDone, PHASE_MS_MAX);
  const made = run.describe({ ...difference(before, usageOf(cluster, [VICTIM])), rows });
  await supervisor.kill(VICTIM);
  rmSync(join(layout.shape.dataDir, VICTIM), { recursive: true });
  const began = usageOfChildren();
  await supervisor.restore(VICTIM);
  const restored = run.describe({ ...difference(began, usageOfChildren()), rows });
  rmSync(join(layout.shape.dataDir, 'backups'), { recursive: true });
  await supervisor.start(VICTIM);
  await until('the node compares its rows', () => isTransferring(cluster), 60_000);
  const compared = await seconds(
    until('it is done', async () => !(await isTransferring(cluster)), PHASE_MS_MAX),
  );
  return `${made}\n  restore      ${restored}; then compares its rows with its peers' for ${compared}`;
}

/** Deletes a thousandth of the keys, and measures the pass over all rows that follows the next round. */
async function reap({ cluster, keys }: Run): Promise<string> {
  const isPruned = await beginPruning(cluster, keys, nameOf);
  const before = usageOf(cluster, [VICTIM]);
  await setTimeout(PAUSE_MS);
  await until('all nodes have pruned', isPruned, PHASE_MS_MAX);
  const { ms, cpuUs: us } = difference(before, usageOf(cluster, [VICTIM]));
  return `pruned in ${(ms / 1000).toFixed(1)} s, ${(us / keys).toFixed(1)} µs CPU per row`;
}

async function transfer(run: Run, node: string): Promise<string> {
  await setTimeout(PAUSE_MS);
  await begin(run.cluster, node);
  return await untilMoved(run, [node]);
}

async function joinAndDrain(run: Run): Promise<string> {
  const { cluster, keys } = run;
  const joined = await transfer(run, 'join');
  const others = cluster.local.layout.storage.map(({ name }) => name);
  const hasDropped = async () => (await keysOn(cluster, [...others, 'join'])) <= 3 * (keys + 1);
  const dropped = run.describe(await watch(cluster, others, hasDropped));
  const draining = cluster.local.supervisor.drain('join');
  await until('the drain begins', () => isTransferring(cluster), 60_000);
  const drained = await untilMoved(run, others);
  await draining;
  return `${joined}\n  drop         ${dropped}\n  drain        ${drained}`;
}

async function besideReads(run: Run, node: string): Promise<string> {
  const { cluster, keys, reads } = run;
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
  const speed = untilMoved(run, [node]);
  const { p50, p99 } = await readUntil(speed);
  return [
    await speed,
    `GET p50 ${p50.toFixed(1)} ms (quiet ${quiet.p50.toFixed(1)})`,
    `p99 ${p99.toFixed(1)} ms (quiet ${quiet.p99.toFixed(1)}): ${(p99 / quiet.p99).toFixed(2)} times`,
  ].join(', ');
}

/** Describes the work of the nodes that receive rows, and adds the whole duration, which includes the epoch changes. */
async function untilMoved(run: Run, receivers: readonly string[]): Promise<string> {
  const work = watch(run.cluster, receivers, async () => !(await isTransferring(run.cluster)));
  const overall = await seconds(work);
  return `${run.describe(await work)}, ${overall} overall`;
}

/** Samples some nodes until `isOver`, and returns their work from the first row that came or went to the last. */
async function watch(
  cluster: BenchCluster,
  names: readonly string[],
  isOver: () => Promise<boolean>,
): Promise<Work> {
  const samples: Work[] = [];
  for (let isLast = false; !isLast; await setTimeout(SAMPLE_MS)) {
    isLast = await isOver();
    const rows = await keysOn(cluster, names);
    samples.push({ ...usageOf(cluster, names), rows });
  }
  const first = must(
    samples.findLast(({ rows }) => rows === samples[0]?.rows),
    'a sample',
  );
  const last = must(
    samples.find(({ rows }) => rows === samples.at(-1)?.rows),
    'a sample',
  );
  return difference(first, last);
}

function usageOf({ local }: BenchCluster, names: readonly string[]): Work {
  const pids = names.map((name) => local.pid(name));
  return { rows: 0, ms: performance.now(), cpuUs: cpuUs(pids), writtenBytes: writtenBytes(pids) };
}

function usageOfChildren(): Work {
  return {
    rows: 0,
    ms: performance.now(),
    cpuUs: childrenCpuUs(),
    writtenBytes: writtenBytes([process.pid]),
  };
}

function difference(first: Work, last: Work): Work {
  return {
    rows: Math.abs(last.rows - first.rows),
    ms: last.ms - first.ms,
    cpuUs: last.cpuUs - first.cpuUs,
    writtenBytes: last.writtenBytes - first.writtenBytes,
  };
}

async function seconds(work: Promise<unknown>): Promise<string> {
  const beganMs = performance.now();
  await work;
  return `${((performance.now() - beganMs) / 1000).toFixed(1)} s`;
}

async function keysOn(cluster: BenchCluster, names: readonly string[]): Promise<number> {
  const counts = await Promise.all(names.map((name) => mustGauge(cluster, name, 'circlet_store_keys')));
  return counts.reduce((sum, count) => sum + count, 0);
}

async function mustGauge(cluster: BenchCluster, node: string, metric: string): Promise<number> {
  return must(await gauge(cluster, node, metric), `${node} reports ${metric}`);
}

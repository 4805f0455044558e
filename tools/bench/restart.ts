import { execFileSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { clientAt } from '@circlet/cluster/testing/client.ts';
import { LEAVES } from '@circlet/shared/merkle/tree.ts';
import { Command } from 'commander';
import { VICTIM } from './runner/background.ts';
import { BenchCluster } from './runner/cluster.ts';
import { locate } from './runner/filled-store.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { type Load, loadUntil } from './runner/load.ts';
import { bytesOfStoreIn, openStoreIn } from './runner/node-stores.ts';
import { print } from './runner/report.ts';
import { Samples } from './runner/rounds.ts';

type Options = Record<'keys' | 'away' | 'rate', number> & { against?: string };

const CONNECTIONS = 256;
const VALUE = Buffer.alloc(256, 8);
/** As with 65 million keys in 256 vnodes. */
const ROWS_PER_LEAF = 1_000;
const STORE_PER_CACHE = 10;
const PAGE_BYTES = 4_096;
const USUAL_MS = 15_000;
const POLL_MS = 250;

/**
 * Stops one of three nodes under load, and measures how long it takes to catch up and what that does to requests. The
 * stores were filled in random order and are ten times their caches, and an uncached read takes 1 ms. It needs Linux
 * and a C compiler.
 */
export const preset = new Command('restart')
  .option('--keys <n>', 'keys in the cluster', positive, 512_000)
  .option('--away <seconds>', 'how long the node is stopped', positive, 60)
  .option('--rate <n>', 'requests a second, a third of them puts of new keys', positive, 450)
  .addOption(againstOption)
  .action(async (options: Options) => {
    for (const { name, root } of checkoutsOf(options)) await measureRestart(options, name, root);
  });

export async function measureRestart(
  { keys, away, rate }: Options,
  name: string,
  root?: string,
): Promise<Samples> {
  const vnodes = 2 ** Math.max(0, Math.round(Math.log2(keys / LEAVES / ROWS_PER_LEAF)));
  print(`${name}: filling ${keys} keys into ${vnodes} vnodes`);
  await using cluster = await BenchCluster.start(CONNECTIONS, { root, vnodes });
  await cluster.fill(keys, VALUE.length);
  await limitCaches(cluster);
  const { supervisor } = cluster.local;
  const written: number[] = [];
  let nextKey = keys;
  const send = async (n: number) => {
    if (n % 3 !== 0) return await cluster.get(n, randomInt(keys));
    const key = nextKey++;
    await cluster.put(n, key, VALUE);
    return written.push(key);
  };
  // The first phase warms the processes up.
  await loadUntil(setTimeout(USUAL_MS), rate, send);
  const usual = await loadUntil(setTimeout(USUAL_MS), rate, send);
  print(`  before the stop: ${describe(usual)}`);

  written.length = 0;
  const absence = supervisor.stop(VICTIM).then(() => setTimeout(1000 * away));
  const absent = await loadUntil(absence, rate, send);
  print(`  away for ${away} s: ${describe(absent)}`);
  const missed = [...written];
  const catchingUp = supervisor.start(VICTIM).then(() => secondsToCatchUp(cluster, away));
  const load = await loadUntil(catchingUp, rate, send);
  print(
    `  back for ${(await catchingUp).toFixed(1)} s: ${describe(load)}; ${(load.p99Ms / usual.p99Ms).toFixed(1)} times the p99 before`,
  );

  await supervisor.stop(VICTIM);
  const store = await openStoreIn(dataDirOf(cluster), 1024);
  const lacking = missed.filter((key) => store.get('rows', locate(key)).kind !== 'found');
  store.close();
  print(`  the node then lacks ${lacking.length} of the ${missed.length} keys that it missed`);
  if (root === undefined && lacking.length + load.failures > 0) process.exitCode = 1;
  const samples = new Samples();
  samples.addAll('before', { ...usual, seconds: USUAL_MS / 1_000 });
  samples.addAll('away', { ...absent, seconds: away });
  samples.addAll('back', { ...load, seconds: await catchingUp });
  return samples;
}

/** The library stands in for the kernel's cache. The engine's own is half as large, and holds mostly the same pages. */
async function limitCaches(cluster: BenchCluster): Promise<void> {
  const library = join(cluster.local.layout.shape.dataDir, 'cold-reads.so');
  execFileSync('cc', [
    '-O2',
    '-shared',
    '-fPIC',
    '-o',
    library,
    join(import.meta.dirname, 'volume/cold-reads.c'),
  ]);
  const pages = Math.ceil(bytesOfStoreIn(dataDirOf(cluster)) / PAGE_BYTES / STORE_PER_CACHE);
  const storage = {
    LD_PRELOAD: library,
    COLD_READS: library,
    CACHED_PAGES: String(pages),
    CIRCLET_CACHE_KIB: String(Math.ceil((pages * PAGE_BYTES) / 1024 / 2)),
  };
  await cluster.restart(CONNECTIONS, { envOfRole: { storage, coordinator: {} } });
}

/** Waits until the backlog has come and gone. A release that reports none gets as long as the node was away. */
async function secondsToCatchUp(cluster: BenchCluster, away: number): Promise<number> {
  const client = clientAt(cluster.local.urls[0]);
  const beganMs = performance.now();
  for (let wasBehind = false; ; await setTimeout(POLL_MS)) {
    const seconds = (performance.now() - beganMs) / 1000;
    const isBehind = (await client.nodes()).some(
      ({ name, backlog }) => name === VICTIM && backlog !== undefined,
    );
    if (!isBehind && (wasBehind || seconds >= away)) return seconds;
    wasBehind ||= isBehind;
  }
}

const dataDirOf = ({ local }: BenchCluster): string => join(local.layout.shape.dataDir, VICTIM);
const describe = ({ p99Ms, failures }: Load): string => `p99 ${p99Ms.toFixed(1)} ms, ${failures} failed`;

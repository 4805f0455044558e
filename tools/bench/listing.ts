import { Command } from 'commander';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { cpuUs } from './cpu.ts';
import { fillStore, nameOf } from './filled-store.ts';
import { Client, measure } from './load.ts';

/**
 * `npm run bench:listing`: how fast all keys of a bucket are listed, and how the listing affects the latency
 * of concurrent reads (3 storage pods, 1 coordinator, N=3). The reads arrive at a fixed rate, like those of
 * real clients.
 */
const { keys, reads, seconds } = new Command('bench:listing')
  .option('--keys <n>', 'keys in the bucket', Number, 1_000_000)
  .option('--reads <n>', 'concurrent reads per second', Number, 300)
  .option('--seconds <n>', 'how long reads alone are measured', Number, 15)
  .parse()
  .opts<{ keys: number; reads: number; seconds: number }>();

const print = (line: string) => process.stdout.write(`${line}\n`);
const cluster = await startLocalCluster({ storage: 3, coordinators: 1 });
const client = new Client(cluster.urls, 65);
/**
 * The pods count as idle below this total CPU time per second: a twentieth of a core for each of the four.
 */
const IDLE_US = 200_000;
const path = (n: number) => `/v1/kv/bench/${nameOf(n)}`;

async function list(): Promise<{ readonly listed: number; readonly tookMs: number }> {
  const beganMs = performance.now();
  let listed = 0;
  for (let cursor: string | null = ''; cursor !== null; ) {
    const query: string = cursor === '' ? '' : `&cursor=${cursor}`;
    const response = await client.request(64, 'GET', `/v1/kv/bench?limit=2000${query}`);
    if (response.status !== 200) throw new Error(`listing: ${response.status}`);
    const page = JSON.parse(response.body.toString()) as { keys: string[]; cursor: string | null };
    listed += page.keys.length;
    ({ cursor } = page);
  }
  return { listed, tookMs: performance.now() - beganMs };
}

/**
 * Reads at a fixed rate while `shouldContinue` holds. Returns the sorted latencies of each second, in
 * milliseconds.
 */
async function read(shouldContinue: () => boolean): Promise<readonly (readonly number[])[]> {
  const latencies: number[][] = [];
  const readOne = async (n: number, dueMs: number) => {
    const { status } = await client.request(n % 64, 'GET', path(Math.floor(Math.random() * keys)));
    if (status !== 200) throw new Error(`GET ${status}`);
    // Measure from the scheduled time, so that queueing in the client counts as latency.
    (latencies[Math.floor((dueMs - beganMs) / 1000)] ??= []).push(performance.now() - dueMs);
  };
  const inFlight: Promise<void>[] = [];
  const beganMs = performance.now();
  for (let n = 0; shouldContinue(); n++) {
    const dueMs = beganMs + (n * 1000) / reads;
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
    inFlight.push(readOne(n, dueMs));
  }
  await Promise.all(inFlight);
  return latencies.map((second) => second.toSorted((a, b) => a - b));
}

const quantile = (sorted: readonly number[], fraction: number) =>
  sorted[Math.floor(sorted.length * fraction)] ?? Number.NaN;
/**
 * Returns the median of the per-second quantiles, so that a brief stall of a shared machine is not blamed on
 * the store.
 */
const medianQuantile = (bySecond: readonly (readonly number[])[], fraction: number) =>
  quantile(
    bySecond.map((second) => quantile(second, fraction)).toSorted((a, b) => a - b),
    0.5,
  );
const line = (name: string, latencies: readonly (readonly number[])[]) =>
  print(
    `${name.padEnd(22)} p50 ${medianQuantile(latencies, 0.5).toFixed(1)} ms  p99 ${medianQuantile(latencies, 0.99).toFixed(1)} ms  (${latencies.flat().length} reads)`,
  );

try {
  const isOnAllOwners = async () => (await client.request(0, 'GET', `${path(0)}?r=all`)).status === 200;
  await client.request(0, 'PUT', path(0), Buffer.alloc(256, 7));
  await until('every owner has the row to copy', isOnAllOwners);
  for (const { name, dataDir } of cluster.layout.storage) {
    await cluster.supervisor.stop(name);
    print(`${name}: ${await fillStore(dataDir, keys)} keys`);
    await cluster.supervisor.start(name);
  }
  await until('every owner responds again', isOnAllOwners);
  await measure({
    name: 'warm',
    clients: 16,
    operations: 20_000,
    run: async (caller, n) => void (await client.request(caller, 'GET', path((n * 7919) % keys))),
    servers: {},
  });
  // After the fill, the pods build their Merkle trees from all the rows. Keep that work out of the
  // measurement.
  const idle = async () => {
    const beforeUs = cpuUs(cluster.supervisor.pids());
    await new Promise((wake) => setTimeout(wake, 1_000));
    return cpuUs(cluster.supervisor.pids()) - beforeUs < IDLE_US;
  };
  await until('the pods are idle', idle, 300_000);
  const endMs = performance.now() + seconds * 1000;
  const alone = await read(() => performance.now() < endMs);
  line('reads alone', alone);
  let isListing = true;
  const listing = list().finally(() => (isListing = false));
  const duringListing = await read(() => isListing);
  const { listed, tookMs } = await listing;
  line('reads during a listing', duringListing);
  print(
    `${listed} keys listed in ${(tookMs / 1000).toFixed(1)} s: ${Math.round((listed * 1000) / tookMs)} keys/s`,
  );
  print(
    `p99 ${(medianQuantile(duringListing, 0.99) / medianQuantile(alone, 0.99)).toFixed(2)} times as long`,
  );
} finally {
  await client.close();
  await cluster.down();
}

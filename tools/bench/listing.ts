import { Command } from 'commander';
import { startLocalCluster } from '@circlet/cluster/local-cluster.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { cpuUs } from './cpu.ts';
import { fillStore, nameOf } from './filled-store.ts';
import { Client, measure } from './load.ts';

/**
 * `npm run bench:listing`: how fast all keys of a bucket are listed, and what that does to reads of others meanwhile (3 storage pods, 1
 * coordinator, N=3). The reads come at a fixed rate, as those of real clients do.
 */
const { keys, reads, seconds } = new Command('bench:listing')
  .option('--keys <n>', 'keys in the bucket', Number, 1_000_000)
  .option('--reads <n>', 'reads a second beside it', Number, 300)
  .option('--seconds <n>', 'how long reads alone are measured', Number, 15)
  .parse()
  .opts<{ keys: number; reads: number; seconds: number }>();

const say = (line: string) => process.stdout.write(`${line}\n`);
const cluster = await startLocalCluster({ storage: 3, coordinators: 1 });
const client = new Client(cluster.urls, 65);
/** Of all pods in a second: a twentieth of a core for each of four. */
const IDLE_US = 200_000;
const path = (n: number) => `/v1/kv/bench/${nameOf(n)}`;

async function list(): Promise<{ readonly listed: number; readonly tookMs: number }> {
  const beganMs = performance.now();
  let listed = 0;
  for (let cursor: string | null = ''; cursor !== null; ) {
    const query: string = cursor === '' ? '' : `&cursor=${cursor}`;
    const answer = await client.request(64, 'GET', `/v1/kv/bench?limit=2000${query}`);
    if (answer.status !== 200) throw new Error(`listing: ${answer.status}`);
    const page = JSON.parse(answer.body.toString()) as { keys: string[]; cursor: string | null };
    listed += page.keys.length;
    ({ cursor } = page);
  }
  return { listed, tookMs: performance.now() - beganMs };
}

/** Reads at a fixed rate for as long as it is to go on; how long those of each second took, in order, milliseconds. */
async function read(goesOn: () => boolean): Promise<readonly (readonly number[])[]> {
  const took: number[][] = [];
  const one = async (n: number, dueMs: number) => {
    const { status } = await client.request(n % 64, 'GET', path(Math.floor(Math.random() * keys)));
    if (status !== 200) throw new Error(`GET ${status}`);
    // From when it was due: whoever waits for its turn waits.
    (took[Math.floor((dueMs - beganMs) / 1000)] ??= []).push(performance.now() - dueMs);
  };
  const underWay: Promise<void>[] = [];
  const beganMs = performance.now();
  for (let n = 0; goesOn(); n++) {
    const dueMs = beganMs + (n * 1000) / reads;
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await new Promise((resolve) => setTimeout(resolve, waitMs));
    underWay.push(one(n, dueMs));
  }
  await Promise.all(underWay);
  return took.map((second) => second.toSorted((a, b) => a - b));
}

const share = (sorted: readonly number[], of: number) => sorted[Math.floor(sorted.length * of)] ?? Number.NaN;
/** Of the seconds the one in the middle: when a shared machine stands still for half a second, that is not the store. */
const at = (bySecond: readonly (readonly number[])[], of: number) =>
  share(
    bySecond.map((second) => share(second, of)).toSorted((a, b) => a - b),
    0.5,
  );
const line = (name: string, took: readonly (readonly number[])[]) =>
  say(
    `${name.padEnd(22)} p50 ${at(took, 0.5).toFixed(1)} ms  p99 ${at(took, 0.99).toFixed(1)} ms  (${took.flat().length} reads)`,
  );

try {
  const everywhere = async () => (await client.request(0, 'GET', `${path(0)}?r=all`)).status === 200;
  await client.request(0, 'PUT', path(0), Buffer.alloc(256, 7));
  await until('every owner has the row to copy', everywhere);
  for (const { name, dataDir } of cluster.layout.storage) {
    await cluster.supervisor.stop(name);
    say(`${name}: ${await fillStore(dataDir, keys)} keys`);
    await cluster.supervisor.start(name);
  }
  await until('every owner answers again', everywhere);
  await measure({
    name: 'warm',
    clients: 16,
    operations: 20_000,
    run: async (of, n) => void (await client.request(of, 'GET', path((n * 7919) % keys))),
    servers: {},
  });
  // Pods that have just got so many rows sum them for their Merkle trees, and that is not what is measured here.
  const idle = async () => {
    const beforeUs = cpuUs(cluster.supervisor.pids());
    await new Promise((wake) => setTimeout(wake, 1_000));
    return cpuUs(cluster.supervisor.pids()) - beforeUs < IDLE_US;
  };
  await until('the pods have nothing to do', idle, 300_000);
  const endMs = performance.now() + seconds * 1000;
  const alone = await read(() => performance.now() < endMs);
  line('reads alone', alone);
  let isListing = true;
  const listing = list().finally(() => (isListing = false));
  const beside = await read(() => isListing);
  const { listed, tookMs } = await listing;
  line('reads beside a listing', beside);
  say(
    `${listed} keys listed in ${(tookMs / 1000).toFixed(1)} s: ${Math.round((listed * 1000) / tookMs)} keys/s`,
  );
  say(`p99 ${(at(beside, 0.99) / at(alone, 0.99)).toFixed(2)} times as long`);
} finally {
  await client.close();
  await cluster.down();
}

import { Command } from 'commander';
import { type Bucket, connect } from '@circlet/client/index.ts';
import { startCluster } from '@circlet/cluster/testing.ts';

/**
 * `npm run bench:client`: the client's CPU time per call, with its `node:http` transport and with Node's
 * `fetch`. The cluster runs in another process. The transports alternate, and the median round of each is
 * reported.
 */
const { calls, rounds, concurrency } = new Command('bench:client')
  .option('--calls <n>', 'calls in each round', Number, 2_000)
  .option('--rounds <n>', 'measured rounds, after one to warm up', Number, 5)
  .option('--concurrency <n>', 'calls in flight', Number, 32)
  .parse()
  .opts<{ calls: number; rounds: number; concurrency: number }>();

const VALUE = { text: 'x'.repeat(245) };
type BucketCall = (bucket: Bucket<unknown>, key: string) => Promise<unknown>;
const CALLS: Record<string, BucketCall> = {
  set: (bucket, key) => bucket.set(key, VALUE),
  get: (bucket, key) => bucket.get(key),
};

async function cpuUsPerCall(bucket: Bucket<unknown>, call: BucketCall): Promise<number> {
  let started = 0;
  const before = process.cpuUsage();
  const lanes = Array.from({ length: concurrency }, async (_, lane) => {
    while (started++ < calls) await call(bucket, `key-${lane}`);
  });
  await Promise.all(lanes);
  const { user, system } = process.cpuUsage(before);
  return (user + system) / calls;
}

const median = (samples: readonly number[]): number =>
  samples.toSorted((a, b) => a - b)[samples.length >> 1] ?? Number.NaN;

const cluster = await startCluster();
try {
  const overHttp = connect({ url: cluster.url }).bucket('http');
  const overFetch = connect({ url: cluster.url, fetch }).bucket('fetch');
  for (const [name, call] of Object.entries(CALLS)) {
    const httpSamples: number[] = [];
    const fetchSamples: number[] = [];
    for (let round = 0; round <= rounds; round++) {
      httpSamples.push(await cpuUsPerCall(overHttp, call));
      fetchSamples.push(await cpuUsPerCall(overFetch, call));
    }
    const httpUs = median(httpSamples.slice(1));
    const fetchUs = median(fetchSamples.slice(1));
    process.stdout.write(
      `${name}: node:http ${httpUs.toFixed(0)} µs, fetch ${fetchUs.toFixed(0)} µs of CPU per call; fetch takes ${(fetchUs / httpUs).toFixed(1)} times as much\n`,
    );
  }
} finally {
  await cluster.stop();
}

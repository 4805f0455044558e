import { Command } from 'commander';
import {
  freezeUnderLoad,
  replaceUnderLoad,
  type RequestResult,
} from '@circlet/cluster/testing/bus-faults.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';

/**
 * `npm run bench:bus`: request failures and latency while one of three NATS servers is frozen or replaced (3
 * storage pods, 2 coordinators, N=3). Pods choose their server at random, so the benchmark disrupts each
 * server in turn.
 */
const { rate, seconds } = new Command('bench:bus')
  .option('--rate <n>', 'requests per second, half of them puts', Number, 200)
  .option('--seconds <n>', 'how long a server is frozen', Number, 10)
  .parse()
  .opts<{ rate: number; seconds: number }>();

function report(scenario: string, requests: readonly RequestResult[]): void {
  const share = (count: number) => `${count} (${((100 * count) / requests.length).toFixed(1)} %)`;
  const failed = requests.filter(({ failure }) => failure !== undefined).length;
  const slow = requests.filter(({ tookMs }) => tookMs > 1_000).length;
  const slowestMs = requests.reduce((most, { tookMs }) => Math.max(most, tookMs), 0);
  process.stdout.write(
    `${scenario}: ${requests.length} requests, ${share(failed)} failed, ${share(slow)} took over 1 s, the slowest ${slowestMs.toFixed(0)} ms\n`,
  );
}

const cluster = await startLocalCluster({ storage: 3, coordinators: 2, nats: 3 });
try {
  for (const { name } of cluster.layout.nats)
    report(`${name} frozen`, await freezeUnderLoad(cluster, name, seconds * 1000, rate));
  for (const { name } of cluster.layout.nats)
    report(`${name} replaced`, await replaceUnderLoad(cluster, name, rate));
} finally {
  await cluster.down();
}

import {
  freezeUnderLoad,
  replaceUnderLoad,
  type RequestResult,
} from '@circlet/cluster/testing/bus-faults.ts';
import { Command } from 'commander';
import { aboveZero } from './runner/flags.ts';
import { BenchCluster } from './runner/cluster.ts';
import { type Row, tablePrinter } from './runner/report.ts';

/**
 * Request failures and latency while one of three NATS servers is frozen or replaced (3 storage nodes, 2
 * coordinators, N=3). Every pod chooses its own server, so the benchmark disrupts each server in turn.
 */
export const preset = new Command('bus')
  .option('--rate <n>', 'requests per second, half of them puts', aboveZero, 200)
  .option('--seconds <n>', 'how long a server is frozen', aboveZero, 10)
  .option('--zones <n>', 'spread the processes over this many zones', aboveZero)
  .action(async ({ rate, seconds, zones }: { rate: number; seconds: number; zones?: number }) => {
    await using cluster = await BenchCluster.start(1, { coordinators: 2, nats: 3, ...(zones && { zones }) });
    const { local } = cluster;
    const printRow = tablePrinter(16);
    for (const { name } of local.layout.nats)
      printRow(rowOf(`${name} frozen`, await freezeUnderLoad(local, name, seconds * 1000, rate)));
    for (const { name } of local.layout.nats)
      printRow(rowOf(`${name} replaced`, await replaceUnderLoad(local, name, rate)));
  });

function rowOf(fault: string, requests: readonly RequestResult[]): Row {
  const share = ({ length }: readonly unknown[]) =>
    `${length} (${((100 * length) / requests.length).toFixed(1)} %)`;
  return {
    fault,
    requests: requests.length,
    failed: share(requests.filter(({ failure }) => failure !== undefined)),
    'took over 1 s': share(requests.filter(({ tookMs }) => tookMs > 1_000)),
    'slowest, ms': requests.reduce((most, { tookMs }) => Math.max(most, tookMs), 0),
  };
}

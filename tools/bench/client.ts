import { type Bucket, connect } from '@circlet/client/index.ts';
import { startCluster } from '@circlet/cluster/testing.ts';
import { Command } from 'commander';
import { aboveZero } from './runner/flags.ts';
import { ownCpuUs } from './runner/cpu.ts';
import { measureAll } from './runner/load.ts';
import { tablePrinter } from './runner/report.ts';
import { runRounds } from './runner/rounds.ts';

const VALUE = { text: 'x'.repeat(245) };
const CALLS: Record<string, (bucket: Bucket<unknown>, key: string) => Promise<unknown>> = {
  set: (bucket, key) => bucket.set(key, VALUE),
  get: (bucket, key) => bucket.get(key),
};

/**
 * The client's CPU time per call, with its `node:http` transport and with Node's `fetch`. The cluster runs in
 * another process. The transports alternate, and the median round of each is reported.
 */
export const preset = new Command('bench:client')
  .option('--calls <n>', 'calls in each round', aboveZero, 2_000)
  .option('--rounds <n>', 'measured rounds, after one to warm up', aboveZero, 5)
  .option('--concurrency <n>', 'calls in flight', aboveZero, 32)
  .action(async ({ calls, rounds, concurrency }: Record<'calls' | 'rounds' | 'concurrency', number>) => {
    await using cluster = await startCluster();
    const buckets = {
      http: connect({ url: cluster.url }).bucket('http'),
      fetch: connect({ url: cluster.url, fetch }).bucket('fetch'),
    };
    const printRow = tablePrinter();
    for (const [name, call] of Object.entries(CALLS)) {
      const cpu = await runRounds(
        rounds,
        async (samples) => {
          for (const [transport, bucket] of Object.entries(buckets)) {
            const beforeUs = ownCpuUs();
            const run = (caller: number) => call(bucket, `key-${caller}`);
            await measureAll({ clients: concurrency, operations: calls, run });
            samples.add(transport, (ownCpuUs() - beforeUs) / calls);
          }
        },
        1,
      );
      printRow({
        call: name,
        'node:http, µs CPU': cpu.median('http'),
        'fetch, µs CPU': cpu.median('fetch'),
        ratio: (cpu.median('fetch') / cpu.median('http')).toFixed(1),
      });
    }
  });

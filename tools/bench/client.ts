import { type AtomicBucket, type Bucket, connect, type ConnectOptions } from '@circlet/client/index.ts';
import { Command } from 'commander';
import { BenchCluster } from './runner/cluster.ts';
import { aboveZero } from './runner/flags.ts';
import { ownCpuUs } from './runner/cpu.ts';
import { measureAll } from './runner/load.ts';
import { printTable, type Row } from './runner/report.ts';
import { inTurn, runRounds, type Samples } from './runner/rounds.ts';

const VALUE = { text: 'x'.repeat(245) };

interface Handles {
  readonly values: Bucket<unknown>;
  readonly atomic: AtomicBucket<unknown>;
  readonly counters: AtomicBucket<number>;
}

function handlesOf(bucket: string, options: ConnectOptions): Handles {
  const client = connect(options);
  return {
    values: client.bucket(bucket),
    atomic: client.atomic(bucket),
    counters: client.atomic(`${bucket}-counters`),
  };
}

/** The writes come before the reads of their keys. */
const CALLS: Record<string, (handles: Handles, key: string) => Promise<unknown>> = {
  set: ({ values }, key) => values.set(key, VALUE),
  get: ({ values }, key) => values.get(key),
  'atomic set': ({ atomic }, key) => atomic.set(key, VALUE),
  'atomic get': ({ atomic }, key) => atomic.get(key),
  increment: ({ counters }, key) => counters.increment(key),
};

/**
 * The CPU time of the client and of the servers per call: with the client's `node:http` transport, with Node's `fetch`, and
 * with `autoBatch`. Each caller has a key of its own. The clients alternate, and the median round of each is reported.
 */
export const preset = new Command('client')
  .option('--calls <n>', 'calls in each round', aboveZero, 2_000)
  .option('--rounds <n>', 'measured rounds, after one to warm up', aboveZero, 5)
  .option('--concurrency <n>', 'calls in flight', aboveZero, 32)
  .action(async ({ calls, rounds, concurrency }: Record<'calls' | 'rounds' | 'concurrency', number>) => {
    await using cluster = await BenchCluster.start(1);
    const url = cluster.local.urls;
    const clients = Object.entries({
      http: handlesOf('http', { url }),
      fetch: handlesOf('fetch', { url, fetch }),
      batched: handlesOf('batched', { url, autoBatch: true }),
    });
    const ofClient: Row[] = [];
    const ofServers: Row[] = [];
    for (const [call, send] of Object.entries(CALLS)) {
      const play = async (samples: Samples, round: number): Promise<void> => {
        for (const [name, handles] of inTurn(round, clients)) {
          const [clientUs, serversUs] = [ownCpuUs(), cluster.cpuUs];
          await measureAll({
            clients: concurrency,
            operations: calls,
            run: (caller) => send(handles, `key-${caller}`),
          });
          samples.add(`${name} client`, (ownCpuUs() - clientUs) / calls);
          // The kernel counts in ticks, so a tiny round can show no time, which would make no ratio.
          samples.add(`${name} servers`, Math.max(1, cluster.cpuUs - serversUs) / calls);
        }
      };
      const cpu = await runRounds(rounds, play, 1);
      ofClient.push({
        call,
        'node:http': cpu.median('http client'),
        fetch: cpu.median('fetch client'),
        autoBatch: cpu.median('batched client'),
        'fetch to node:http': cpu.ratio('fetch client', 'http client'),
        'autoBatch to node:http': cpu.ratio('batched client', 'http client'),
      });
      ofServers.push({
        call,
        alone: cpu.median('http servers'),
        autoBatch: cpu.median('batched servers'),
        'autoBatch to alone': cpu.ratio('batched servers', 'http servers'),
      });
    }
    printTable("The client's CPU, µs per call", ofClient);
    printTable("The servers' CPU, µs per call", ofServers);
  });

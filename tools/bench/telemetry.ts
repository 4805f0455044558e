import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { Command } from 'commander';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { cpuUs } from './cpu.ts';
import { Client, measure } from './load.ts';

/**
 * `npm run bench:telemetry`: the overhead of tracing, as a ratio of server CPU per operation. Two clusters
 * alternate in short rounds, so that other load on the machine affects both equally. CPU time between a
 * cluster's rounds counts too, because spans are exported then. The cluster that starts first tends to use a
 * few per cent more, so each comparison runs in both orders, with new clusters.
 */
const { clients, rounds, against } = new Command('bench:telemetry')
  .option('--clients <n>', 'callers in the closed loop', Number, 32)
  .option('--rounds <n>', 'rounds of 1,000 operations per cluster, after as many warm-up rounds', Number, 150)
  .option('--against <dir>', 'another checkout to compare with, without traces')
  .parse()
  .opts<{ clients: number; rounds: number; against?: string }>();

const ROUND_OPERATIONS = 1_000;
const KEYS = 5_000;
const VALUE = Buffer.alloc(256, 'v');
const print = (line: string) => process.stdout.write(`${line}\n`);

/**
 * The number of request spans received, by sampling ratio. An SDK that dropped spans would otherwise look
 * cheap.
 */
const arrived = new Map<number, number>();
const collector = createServer((request, response) => {
  const ratio = Number(request.url?.slice(1));
  buffer(request).then(
    (protobuf) => {
      const requests = protobuf.toString('latin1').split('http.request.method').length - 1;
      arrived.set(ratio, (arrived.get(ratio) ?? 0) + requests);
      return response.end();
    },
    () => response.destroy(),
  );
}).listen(0, '127.0.0.1');
// Keep connections open, as real collectors do. Node's default of five seconds would close the connection
// between any two exports.
collector.keepAliveTimeout = 60_000;
await once(collector, 'listening');

interface BenchCase {
  readonly name: string;
  readonly ratio: number;
  readonly cluster: LocalCluster;
  readonly client: Client;
  readonly contexts: Map<number, string>;
}

async function startCase(name: string, ratio: number, root?: string): Promise<BenchCase> {
  const env = {
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}/${ratio}`,
    OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
    OTEL_TRACES_SAMPLER_ARG: String(ratio),
  };
  const cluster = await startLocalCluster({
    env: ratio === 0 ? { OTEL_SDK_DISABLED: 'true' } : env,
    ...(root === undefined ? {} : { root }),
  });
  return { name, ratio, cluster, client: new Client(cluster.urls, clients), contexts: new Map() };
}

/** Overwrites a key and reads it back. */
async function putAndGet({ client, contexts }: BenchCase, caller: number, key: number): Promise<void> {
  const path = `/v1/kv/bench/k${key}`;
  const context = contexts.get(key);
  const put = await client.request(
    caller,
    'PUT',
    path,
    VALUE,
    context === undefined ? {} : { 'circlet-context': context },
  );
  contexts.set(key, String(put.headers['circlet-context']));
  const get = await client.request(caller, 'GET', path);
  if (put.status !== 204 || get.status !== 200) throw new Error(`${put.status} ${get.status}`);
}

async function runRounds(cases: readonly BenchCase[], label: string, times: number): Promise<void> {
  const pairs = ROUND_OPERATIONS / 2;
  for (let round = 0; round < times; round++) {
    if (round % 25 === 0) print(`${label}: round ${round + 1} of ${times}`);
    // Keep the order fixed: a cluster that ran twice in a row would find the CPU caches warm.
    for (const benchCase of cases) {
      const run = (caller: number, n: number) => putAndGet(benchCase, caller, (round * pairs + n) % KEYS);
      const { errors } = await measure({
        name: benchCase.name,
        clients,
        operations: pairs,
        run,
        servers: {},
      });
      if (errors > 0)
        throw new Error(`${errors} requests to "${benchCase.name}" failed, so its measurement is invalid`);
    }
  }
}

type Setup = Parameters<typeof startCase>;

/**
 * Returns each setup's server CPU per operation in microseconds, measured after the same number of warm-up
 * rounds.
 */
async function costs(times: number, setups: readonly Setup[]): Promise<readonly number[]> {
  const cases: BenchCase[] = [];
  try {
    for (const setup of setups) cases.push(await startCase(...setup));
    await runRounds(cases, 'warming up', times);
    arrived.clear();
    const before = cases.map(({ cluster }) => cpuUs(cluster.pids()));
    const beganMs = performance.now();
    await runRounds(cases, 'measuring', times);
    const operations = times * ROUND_OPERATIONS;
    const perSecond = Math.round((1000 * operations) / (performance.now() - beganMs));
    const used = cases.map(({ cluster }, i) => (cpuUs(cluster.pids()) - (before[i] ?? 0)) / operations);
    for (const [i, { name, ratio }] of cases.entries()) {
      const share = (100 * (arrived.get(ratio) ?? 0)) / operations;
      print(
        `  ${name.padEnd(10)} ${used[i]?.toFixed(0)} µs, ${perSecond} operations a second, traces of ${share.toFixed(1)} % arrived`,
      );
    }
    return used;
  } finally {
    for (const { client, cluster } of cases) {
      await client.close();
      await cluster.down();
    }
  }
}

/**
 * Returns a table row: the CPU ratio to a cluster without traces, followed by the ratio in each start order.
 */
async function compare(times: number, setup: Setup): Promise<string> {
  const [offFirst = 0, second = 0] = await costs(times, [['off', 0], setup]);
  const [first = 0, offSecond = 0] = await costs(times, [setup, ['off', 0]]);
  const [a, b] = [second / offFirst, first / offSecond];
  return `${setup[0].padEnd(10)} ${Math.sqrt(a * b).toFixed(3)}  (${a.toFixed(3)}, ${b.toFixed(3)})`;
}

try {
  // The 1 % case needs the most rounds: its tracing code takes longer to be optimised, and its small overhead
  // longer to measure.
  const few = Math.ceil(rounds / 4);
  const table = [
    await compare(rounds, ['1 %', 0.01]),
    await compare(few, ['100 %', 1]),
    await compare(few, against === undefined ? ['off again', 0] : ['against', 0, resolve(against)]),
  ];
  print(`\nserver CPU per operation (half puts, half gets), as a ratio to no traces\n${table.join('\n')}`);
} catch (error) {
  process.stderr.write(`bench:telemetry: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
} finally {
  collector.close();
}

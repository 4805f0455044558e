import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { Command } from 'commander';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/local-cluster.ts';
import { cpuUs } from './cpu.ts';
import { Client, measure } from './load.ts';

/**
 * `npm run bench:telemetry`: what traces cost the servers, as a ratio of CPU per operation. Two clusters take short turns, so that
 * whatever else the machine does meets both alike, and their CPU counts between the turns too: that is when spans are sent.
 * The one that is started first tends to cost some per cent more, so each comparison is made in both orders, with new clusters.
 */
const { clients, rounds, against } = new Command('bench:telemetry')
  .option('--clients <n>', 'callers in the closed loop', Number, 32)
  .option(
    '--rounds <n>',
    'turns of each cluster, of a thousand operations; as many come before and do not count',
    Number,
    150,
  )
  .option('--against <dir>', 'another checkout to run beside them, without traces')
  .parse()
  .opts<{ clients: number; rounds: number; against?: string }>();

const TURN_OPERATIONS = 1_000;
const KEYS = 5_000;
const VALUE = Buffer.alloc(256, 'v');
const say = (line: string) => process.stdout.write(`${line}\n`);

/** By the ratio that is sampled: requests whose span has arrived. An SDK that drops them would look cheap. */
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
// As real ones do: Node's five seconds would end the connection between any two batches.
collector.keepAliveTimeout = 60_000;
await once(collector, 'listening');

interface Case {
  readonly name: string;
  readonly ratio: number;
  readonly cluster: LocalCluster;
  readonly client: Client;
  readonly contexts: Map<number, string>;
}

async function started(name: string, ratio: number, root?: string): Promise<Case> {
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

/** A put that replaces the last one, and a get of it. */
async function putAndGet({ client, contexts }: Case, caller: number, key: number): Promise<void> {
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

async function play(cases: readonly Case[], what: string, times: number): Promise<void> {
  const pairs = TURN_OPERATIONS / 2;
  for (let round = 0; round < times; round++) {
    if (round % 25 === 0) say(`${what}: round ${round + 1} of ${times}`);
    // Always in one order: a cluster with two turns in a row would find the caches warm.
    for (const of of cases) {
      const run = (caller: number, n: number) => putAndGet(of, caller, (round * pairs + n) % KEYS);
      const { errors } = await measure({ name: of.name, clients, operations: pairs, run, servers: {} });
      if (errors > 0)
        throw new Error(`${errors} requests to "${of.name}" failed, so its figure would say nothing`);
    }
  }
}

type Setup = Parameters<typeof started>;

/** Microseconds of server CPU for an operation of each, after as many rounds that do not count. */
async function costs(times: number, setups: readonly Setup[]): Promise<readonly number[]> {
  const cases: Case[] = [];
  try {
    for (const setup of setups) cases.push(await started(...setup));
    await play(cases, 'warming up', times);
    arrived.clear();
    const before = cases.map(({ cluster }) => cpuUs(cluster.pids()));
    const beganMs = performance.now();
    await play(cases, 'measuring', times);
    const operations = times * TURN_OPERATIONS;
    const perSecond = Math.round((1000 * operations) / (performance.now() - beganMs));
    const used = cases.map(({ cluster }, i) => (cpuUs(cluster.pids()) - (before[i] ?? 0)) / operations);
    for (const [i, { name, ratio }] of cases.entries()) {
      const share = (100 * (arrived.get(ratio) ?? 0)) / operations;
      say(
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

/** A line of the table: the ratio to a cluster without traces, and what it was in each order. */
async function compare(times: number, setup: Setup): Promise<string> {
  const [offFirst = 0, second = 0] = await costs(times, [['off', 0], setup]);
  const [first = 0, offSecond = 0] = await costs(times, [setup, ['off', 0]]);
  const [a, b] = [second / offFirst, first / offSecond];
  return `${setup[0].padEnd(10)} ${Math.sqrt(a * b).toFixed(3)}  (${a.toFixed(3)}, ${b.toFixed(3)})`;
}

try {
  // What runs for one request in a hundred takes longer to be compiled, and a small difference takes longer to be seen.
  const few = Math.ceil(rounds / 4);
  const table = [
    await compare(rounds, ['1 %', 0.01]),
    await compare(few, ['100 %', 1]),
    await compare(few, against === undefined ? ['off again', 0] : ['the other', 0, resolve(against)]),
  ];
  say(`\nserver CPU per operation (half puts, half gets), as a ratio to no traces\n${table.join('\n')}`);
} catch (error) {
  process.stderr.write(`bench:telemetry: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
} finally {
  collector.close();
}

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
 * `npm run bench:telemetry`: what traces cost the servers, as a ratio of CPU per operation. Equal clusters take short turns, so that
 * whatever else the machine does meets all alike, and their CPU counts between the turns too: that is when spans are sent.
 * Two of them have no traces: what lies between these is noise.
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

/** Each against a cluster without traces, after as many rounds that do not count. */
async function compare(times: number, others: readonly Parameters<typeof started>[]): Promise<void> {
  const cases = [await started('off', 0)];
  try {
    for (const other of others) cases.push(await started(...other));
    await play(cases, 'warming up', times);
    arrived.clear();
    const before = cases.map(({ cluster }) => cpuUs(cluster.pids()));
    const beganMs = performance.now();
    await play(cases, 'measuring', times);
    const operations = times * TURN_OPERATIONS;
    const perSecond = Math.round((1000 * operations) / (performance.now() - beganMs));
    const used = cases.map(({ cluster }, i) => (cpuUs(cluster.pids()) - (before[i] ?? 0)) / operations);
    const offs = used.filter((_, i) => cases[i]?.name.startsWith('off'));
    const off = offs.reduce((sum, us) => sum + us) / offs.length;
    say(`\n${perSecond} operations a second for each cluster, half puts and half gets`);
    say('server CPU per operation, its ratio to no traces, and requests whose trace arrived');
    for (const [i, { name, ratio }] of cases.entries()) {
      const us = used[i] ?? 0;
      const share = (100 * (arrived.get(ratio) ?? 0)) / operations;
      say(
        `${name.padEnd(10)} ${us.toFixed(0).padStart(4)} µs  ${(us / off).toFixed(3)}  ${share.toFixed(1).padStart(5)} %`,
      );
    }
    say('');
  } finally {
    for (const { client, cluster } of cases) {
      await client.close();
      await cluster.down();
    }
  }
}

try {
  // What runs for one request in a hundred takes longer to be compiled, and a small difference takes longer to be seen.
  await compare(rounds, [
    ['1 %', 0.01],
    ['off again', 0],
  ]);
  await compare(Math.ceil(rounds / 4), [['100 %', 1]]);
  if (against !== undefined) await compare(Math.ceil(rounds / 2), [['the other', 0, resolve(against)]]);
} catch (error) {
  process.stderr.write(`bench:telemetry: ${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
} finally {
  collector.close();
}

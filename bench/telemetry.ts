import { Command } from 'commander';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/local-cluster.ts';
import { exportTo, startReceiver } from '@circlet/otel/receiver/receiver.ts';
import { TraceStore } from '@circlet/otel/receiver/trace-store.ts';
import { Client, measure } from './load.ts';

/**
 * `npm run bench:telemetry`: what traces cost the servers, as a ratio of CPU per operation. Four equal clusters take turns in one run,
 * two of them without traces: what lies between these two is noise.
 */
const options = new Command('bench:telemetry')
  .option('--clients <n>', 'callers in the closed loop', Number, 32)
  .option('--keys <n>', 'keys that are loaded first', Number, 5_000)
  .option('--operations <n>', 'operations of each phase', Number, 10_000)
  .option('--rounds <n>', 'times that each cluster has its turn', Number, 5)
  .parse()
  .opts<{ clients: number; keys: number; operations: number; rounds: number }>();

const say = (line: string) => process.stdout.write(`${line}\n`);
const { clients, keys, operations, rounds } = options;
const receiver = await startReceiver(new TraceStore(10));
const sampled = (ratio: string) => ({
  ...exportTo(receiver),
  OTEL_BSP_SCHEDULE_DELAY: '1000',
  OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
  OTEL_TRACES_SAMPLER_ARG: ratio,
});

interface Case {
  readonly name: string;
  readonly cluster: LocalCluster;
  readonly client: Client;
  readonly contexts: Map<number, string>;
  readonly cpuUs: { readonly put: number[]; readonly get: number[] };
}

async function started(name: string, env: Readonly<Record<string, string>>): Promise<Case> {
  const cluster = await startLocalCluster({ env });
  const client = new Client(cluster.urls, clients);
  return { name, cluster, client, contexts: new Map(), cpuUs: { put: [], get: [] } };
}

const value = Buffer.alloc(256, 'v');
const pathOf = (n: number) => `/v1/kv/bench/k${n}`;

async function put({ client, contexts }: Case, caller: number, n: number): Promise<void> {
  const context = contexts.get(n);
  const headers = {
    'content-type': 'text/plain',
    ...(context === undefined ? {} : { 'circlet-context': context }),
  };
  const answer = await client.request(caller, 'PUT', pathOf(n), value, headers);
  if (answer.status !== 204) throw new Error(`PUT ${answer.status}`);
  contexts.set(n, String(answer.headers['circlet-context']));
}

async function get({ client }: Case, caller: number, n: number): Promise<void> {
  const answer = await client.request(caller, 'GET', pathOf(n));
  if (answer.status !== 200 && answer.status !== 300) throw new Error(`GET ${answer.status}`);
}

async function turn(of: Case, what: 'put' | 'get', count: number): Promise<number> {
  const run = what === 'put' ? put : get;
  const { serverCpuUs } = await measure({
    name: `${of.name} ${what}`,
    clients,
    operations: count,
    run: (caller, n) => run(of, caller, count === keys ? n : Math.floor(Math.random() * keys)),
    servers: { all: of.cluster.pids() },
  });
  return serverCpuUs;
}

const median = (values: readonly number[]) =>
  values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? Number.NaN;

const cases: Case[] = [];
try {
  for (const [name, env] of [
    ['off', {}],
    ['off again', {}],
    ['1 %', sampled('0.01')],
    ['100 %', sampled('1')],
  ] as const)
    cases.push(await started(name, env));
  for (const of of cases) await turn(of, 'put', keys);
  for (let round = 1; round <= rounds; round++) {
    say(`round ${round} of ${rounds}`);
    for (const what of ['put', 'get'] as const)
      for (const of of cases) of.cpuUs[what].push(await turn(of, what, operations));
  }
  const [off] = cases;
  say('\nserver CPU per operation, median of the rounds, and its ratio to no traces');
  for (const { name, cpuUs } of cases) {
    const cells = (['put', 'get'] as const).map((what) => {
      const us = median(cpuUs[what]);
      return `${what} ${us.toFixed(0).padStart(4)} µs (${(us / median(off?.cpuUs[what] ?? [])).toFixed(2)})`;
    });
    say(`${name.padEnd(10)} ${cells.join('   ')}`);
  }
} finally {
  for (const { client, cluster } of cases) {
    await client.close();
    await cluster.down();
  }
  receiver.close();
}

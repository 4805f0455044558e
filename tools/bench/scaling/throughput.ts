import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { must } from '@circlet/shared/assert.ts';
import type { Target } from '../peers/target.ts';
import type { BenchCluster } from '../runner/cluster.ts';
import { measureAll } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { inTurn, Samples } from '../runner/rounds.ts';
import { Clients, IdleKeys, type Send } from './clients.ts';
import { type Limit, limitsOf } from './small-machines.ts';

type Kind = 'put' | 'get' | 'atomic';

/** One kind of request under one limit. */
export interface Case {
  readonly limit: Limit;
  readonly kind: Kind;
  readonly rounds: number;
  /** The length of a round. */
  readonly seconds: number;
}

export const nameOf = (store: string, nodes: number, { limit, kind }: Case): string =>
  `${store} ${nodes} ${limit.kind} ${kind}`;

interface Workload {
  readonly count: number;
  readonly keys: IdleKeys;
  readonly send: Send;
}

const KEYS_PER_NODE = 2_000;
const ATOMIC_KEYS_PER_NODE = 1_000;
const CLIENTS_PER_NODE = 32;
/** More than any of the clusters can serve within the timeout, and than a coordinator admits. */
export const OVERLOAD_CLIENTS = 2_500;
/** The queues fill before a round is measured. */
const RAMP_MS = 2_000;
const OVERLOAD_MS = 8_000;
const EVICT_EVERY_MS = 250;

/** A store that is loaded and warmed up. */
export interface Contender {
  readonly target: Target;
  readonly nodes: number;
  readonly workloads: Readonly<Record<Kind, Workload>>;
}

/** Keys, clients and the warm-up are in proportion to the nodes, so each node has the same work in every size. */
export async function warmedUp(target: Target, nodes: number): Promise<Contender> {
  const workloads = workloadsOf(target, nodes);
  print(`${target.name}, ${nodes} nodes: loading and warming up`);
  for (const { count, send } of [workloads.put, workloads.atomic, ...Object.values(workloads)])
    await measureAll({ clients: 64, operations: count, run: send });
  return { target, nodes, workloads };
}

/**
 * Measures how many requests a second each store takes while each of its nodes has a small machine. The stores take turns
 * in each round, because a shared machine's speed drifts.
 */
export async function measureThroughput(all: readonly Contender[], each: Case): Promise<Samples> {
  // etcd maps its whole file into memory.
  const contenders = all.filter(({ target }) => !readsDisk(each) || target.cluster !== undefined);
  const samples = new Samples();
  for (let round = 0; round < each.rounds; round++)
    for (const contender of inTurn(round, contenders)) await playRound(contender, each, samples);
  if (each.kind === 'put')
    for (const contender of contenders)
      if (contender.target.cluster !== undefined) await overload(contender, each, samples);
  return samples;
}

const readsDisk = ({ limit, kind }: Case) => limit.kind === 'iops' && kind === 'get';

async function playRound(
  { target, nodes, workloads }: Contender,
  each: Case,
  samples: Samples,
): Promise<void> {
  const { cluster } = target;
  const { keys, send } = workloads[each.kind];
  await target.compact?.();
  using _machines = limited(target, each.limit);
  await using _cache = readsDisk(each) && cluster ? keepOutOfPageCache(cluster) : undefined;
  const clients = new Clients(CLIENTS_PER_NODE * nodes, keys, send);
  await setTimeout(RAMP_MS);
  const { perSecond } = await clients.during(setTimeout(1_000 * each.seconds));
  const name = nameOf(target.name, nodes, each);
  samples.add(name, perSecond);
  print(`${name}: ${perSecond.toFixed(0)} a second`);
  countFailures(name, await clients.stop(), samples);
}

async function overload(
  { target, nodes, workloads }: Contender,
  each: Case,
  samples: Samples,
): Promise<void> {
  const { keys, send } = workloads[each.kind];
  using _machines = limited(target, each.limit);
  const flood = new Clients(OVERLOAD_CLIENTS, keys, send);
  const { perSecond, refused } = await flood.during(setTimeout(OVERLOAD_MS));
  const name = nameOf(target.name, nodes, each);
  samples.add(`${name} overloaded`, perSecond);
  samples.add(`${name} refused`, refused);
  print(`${name}, overloaded: ${perSecond.toFixed(0)} a second, and ${refused} × 429`);
  countFailures(name, await flood.stop(), samples);
}

function limited({ cluster, servers }: Target, limit: Limit): Disposable {
  const machines = limitsOf(limit);
  machines.attach(cluster?.servers.storage ?? Object.values(servers).flat());
  return machines;
}

function countFailures(name: string, failures: readonly string[], samples: Samples): void {
  samples.add(`${name} failed`, failures.length);
  if (failures.length > 0) print(`${name}: ${failures.length} × ${[...new Set(failures)].join(' or ')}`);
}

function workloadsOf(target: Target, nodes: number): Readonly<Record<Kind, Workload>> {
  const atomic = must(target.atomic, 'the store has atomic keys');
  const workloadOf = (perNode: number, send: Send): Workload => {
    const count = perNode * nodes;
    return { count, keys: new IdleKeys(count), send };
  };
  return {
    put: workloadOf(KEYS_PER_NODE, (client, key) => target.put(client, key, randomBytes(256))),
    get: workloadOf(KEYS_PER_NODE, (client, key) => target.get(client, key)),
    atomic: workloadOf(ATOMIC_KEYS_PER_NODE, (client, key) =>
      atomic.compareAndSet(client, key, randomBytes(256)),
    ),
  };
}

/** Makes the nodes read from their disks, as if their stores were far larger than the memory. */
function keepOutOfPageCache({ local }: BenchCluster): AsyncDisposable {
  const files = local.layout.storage.map(({ dataDir }) => join(dataDir, 'store.sqlite'));
  const evict = 'for file; do dd if="$file" iflag=nocache count=0 status=none || exit; done';
  const stop = new AbortController();
  const evicting = (async () => {
    for (; !stop.signal.aborted; await setTimeout(EVICT_EVERY_MS))
      await promisify(execFile)('sh', ['-c', evict, 'sh', ...files]);
  })();
  return {
    [Symbol.asyncDispose]() {
      stop.abort();
      return evicting;
    },
  };
}

import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import type { BenchCluster } from '../runner/cluster.ts';
import { measureAll } from '../runner/load.ts';
import { print } from '../runner/report.ts';
import { inTurn, Samples } from '../runner/rounds.ts';
import { Clients, IdleKeys, type Send } from './clients.ts';
import { CLIENTS_PER_NODE, type Limit, limitsOf } from './small-machines.ts';

type Kind = 'put' | 'get';

/** One kind of request under one limit. */
export interface Case {
  readonly limit: Limit;
  readonly kind: Kind;
  readonly rounds: number;
  /** The length of a round. */
  readonly seconds: number;
}

export const nameOf = (nodes: number, { limit, kind }: Case): string =>
  `circlet ${nodes} ${limit.kind} ${kind}`;

const KEYS_PER_NODE = 2_000;
/** The queues fill before a round is measured. */
const RAMP_MS = 2_000;

/** A cluster that is loaded and warmed up. */
export interface Contender {
  readonly cluster: BenchCluster;
  readonly nodes: number;
  readonly keys: IdleKeys;
  readonly send: Readonly<Record<Kind, Send>>;
}

/** Keys, clients and the warm-up are in proportion to the nodes, so each node has the same work in every size. */
export async function warmedUp(cluster: BenchCluster, nodes: number): Promise<Contender> {
  const put: Send = (client, key) => cluster.put(client, key, randomBytes(256));
  const get: Send = (client, key) => cluster.get(client, key);
  const operations = KEYS_PER_NODE * nodes;
  print(`${nodes} nodes: loading and warming up`);
  for (const run of [put, get, put, get, put]) await measureAll({ clients: 64, operations, run });
  return { cluster, nodes, keys: new IdleKeys(operations), send: { put, get } };
}

/**
 * Measures how many requests a second each cluster takes while each of its nodes has a small machine. The clusters take
 * turns in each round, because a shared machine's speed drifts.
 */
export async function measureThroughput(contenders: readonly Contender[], each: Case): Promise<Samples> {
  const samples = new Samples();
  for (let round = 0; round < each.rounds; round++)
    for (const { cluster, nodes, keys, send } of inTurn(round, contenders)) {
      using machines = limitsOf(each.limit);
      machines.attach(cluster.servers.storage);
      const clients = new Clients(CLIENTS_PER_NODE * nodes, keys, send[each.kind]);
      await setTimeout(RAMP_MS);
      const { perSecond } = await clients.during(setTimeout(1_000 * each.seconds));
      const failures = await clients.stop();
      const name = nameOf(nodes, each);
      samples.add(name, perSecond);
      samples.add(`${name} failed`, failures.length);
      print(
        `${name}: ${perSecond.toFixed(0)} a second, ${failures.length} failed ${[...new Set(failures)].join(' or ')}`,
      );
    }
  return samples;
}

import { setTimeout as delay } from 'node:timers/promises';
import { Client } from '../load.ts';
import { Connection, requestOf } from './connection.ts';
import type { Load } from './loads.ts';

export interface Flooded {
  /** What succeeded, as `goodput` counts it. */
  readonly good: number;
  /** Successful requests, or their response bytes, per second. */
  readonly goodput: number;
  /** How many responses had each status. A 429 without Retry-After is counted as -429, a closed connection as 0. */
  readonly statuses: Readonly<Record<number, number>>;
  /** The median time to a 429 at the client. */
  readonly refusalMs: number | undefined;
  /** The longest time that a small GET on a new connection took; one is made every 250 ms. */
  readonly newConnectionMs: number;
  /** Every status that `GET /v1/cluster/nodes` showed for a storage pod. */
  readonly seenAs: readonly string[];
}

export interface FloodOptions {
  readonly port: number;
  readonly seconds: number;
  /** Clients ignore Retry-After and ask again at once. */
  readonly isImpatient?: boolean;
}

/** A closed loop on new connections, which are all opened at once. */
export async function flood(
  load: Load,
  { port, seconds, isImpatient = false }: FloodOptions,
): Promise<Flooded> {
  const watcher = new Client([`http://127.0.0.1:${port}`], 1);
  const seenAs = new Set(await statusesOfNodes(watcher));
  const statuses: Record<number, number> = {};
  const refusals: number[] = [];
  const beganMs = performance.now();
  const isOn = () => performance.now() < beganMs + seconds * 1_000;
  let [sent, good, lastMs, newConnectionMs] = [0, 0, beganMs, 0];

  const client = async (connection: Connection) => {
    do {
      const sentMs = performance.now();
      const answer = await connection.send(load.request(sent++), load.isStalled);
      const status = answer.status === 429 && answer.retryAfterSeconds === undefined ? -429 : answer.status;
      statuses[status] = (statuses[status] ?? 0) + 1;
      if (status >= 200 && status <= 300) {
        good += load.countsBytes ? answer.bytes : 1;
        lastMs = performance.now();
      }
      if (status === 429) refusals.push(performance.now() - sentMs);
      // With jitter, as clients should: else all that were refused together come back together.
      if (!isImpatient && answer.retryAfterSeconds !== undefined && isOn())
        await delay(answer.retryAfterSeconds * 1_000 * (1 + Math.random()));
    } while (isOn() && load.isStalled !== true);
  };
  const newcomer = async () => {
    const [connection, sentMs] = [new Connection(port), performance.now()];
    await connection.send(requestOf('GET', '/v1/kv/small/0'));
    newConnectionMs = Math.max(newConnectionMs, performance.now() - sentMs);
    connection.close();
  };
  const watch = async () => {
    const newcomers: Promise<void>[] = [];
    while (isOn()) {
      newcomers.push(newcomer());
      for (const status of await statusesOfNodes(watcher)) seenAs.add(status);
      await delay(250);
    }
    await Promise.all(newcomers);
  };

  const connections = Array.from({ length: load.clients }, () => new Connection(port));
  try {
    await Promise.all([...connections.map(client), watch()]);
  } finally {
    for (const connection of connections) connection.close();
    await watcher.close();
  }
  return {
    good,
    goodput: good / Math.max(seconds, (lastMs - beganMs) / 1_000),
    statuses,
    refusalMs: refusals.toSorted((a, b) => a - b)[refusals.length >> 1],
    newConnectionMs,
    seenAs: [...seenAs],
  };
}

async function statusesOfNodes(client: Client): Promise<readonly string[]> {
  const { status, body } = await client.request(0, 'GET', '/v1/cluster/nodes');
  if (status !== 200) throw new Error(`GET /v1/cluster/nodes was answered ${status}`);
  const { nodes } = JSON.parse(body.toString()) as { readonly nodes: readonly { readonly status: string }[] };
  return nodes.map((node) => node.status);
}

import { setTimeout as delay } from 'node:timers/promises';
import type { BenchCluster } from '../runner/cluster.ts';
import { type Client, expectStatus } from '../runner/load.ts';
import { median } from '../runner/statistics.ts';
import { Connection, requestOf } from './connection.ts';
import type { Load } from './loads.ts';

export interface FloodResult {
  /** The total of successful requests, or of their response bytes. */
  readonly good: number;
  /** Successful requests, or their response bytes, per second. */
  readonly goodput: number;
  /** How many responses had each status. A 429 without Retry-After is counted as -429, a closed connection as 0. */
  readonly statuses: Readonly<Record<number, number>>;
  /** The median time to a 429 at the client. */
  readonly refusalMs: number | undefined;
  /** The longest time that a small GET on a new connection took; one is made every 250 ms. */
  readonly newConnectionMs: number;
  /** Every status that `GET /v1/cluster/nodes` reported for a storage node. */
  readonly nodeStatuses: readonly string[];
}

export interface FloodOptions {
  readonly seconds: number;
  /** Clients ignore Retry-After and retry at once. */
  readonly isImpatient?: boolean;
}

/** Runs the load as a closed loop on new connections, all opened at once. */
export async function flood(
  { http: watcher, local }: BenchCluster,
  load: Load,
  { seconds, isImpatient = false }: FloodOptions,
): Promise<FloodResult> {
  const { port } = local.layout.shape;
  const nodeStatuses = new Set(await statusesOfNodes(watcher));
  const statuses: Record<number, number> = {};
  const refusals: number[] = [];
  const beganMs = performance.now();
  const isRunning = () => performance.now() < beganMs + seconds * 1_000;
  let [sent, good, lastMs, newConnectionMs] = [0, 0, beganMs, 0];

  const client = async (connection: Connection) => {
    do {
      const sentMs = performance.now();
      const response = await connection.send(load.request(sent++), load.isStalled);
      const status =
        response.status === 429 && response.retryAfterSeconds === undefined ? -429 : response.status;
      statuses[status] = (statuses[status] ?? 0) + 1;
      if (status >= 200 && status <= 300) {
        good += load.countsBytes ? response.bytes : 1;
        lastMs = performance.now();
      }
      if (status === 429) refusals.push(performance.now() - sentMs);
      // Add jitter, as clients should. Otherwise requests that were rejected together would be retried
      // together.
      if (!isImpatient && response.retryAfterSeconds !== undefined && isRunning())
        await delay(response.retryAfterSeconds * 1_000 * (1 + Math.random()));
    } while (isRunning() && load.isStalled !== true);
  };
  const newcomer = async () => {
    const [connection, sentMs] = [new Connection(port), performance.now()];
    await connection.send(requestOf('GET', '/v1/kv/small/0'));
    newConnectionMs = Math.max(newConnectionMs, performance.now() - sentMs);
    connection.close();
  };
  const watch = async () => {
    const newcomers: Promise<void>[] = [];
    while (isRunning()) {
      newcomers.push(newcomer());
      for (const status of await statusesOfNodes(watcher)) nodeStatuses.add(status);
      await delay(250);
    }
    await Promise.all(newcomers);
  };

  const connections = Array.from({ length: load.clients }, () => new Connection(port));
  try {
    await Promise.all([...connections.map(client), watch()]);
  } finally {
    for (const connection of connections) connection.close();
  }
  return {
    good,
    goodput: good / Math.max(seconds, (lastMs - beganMs) / 1_000),
    statuses,
    refusalMs: refusals.length === 0 ? undefined : median(refusals),
    newConnectionMs,
    nodeStatuses: [...nodeStatuses],
  };
}

async function statusesOfNodes(client: Client): Promise<readonly string[]> {
  const { body } = expectStatus(await client.request(0, 'GET', '/v1/cluster/nodes'), 200);
  const { nodes } = JSON.parse(body.toString()) as { readonly nodes: readonly { readonly status: string }[] };
  return nodes.map((node) => node.status);
}

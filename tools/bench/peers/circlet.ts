import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@circlet/client/index.ts';
import { changeStatus } from '@circlet/cluster/testing/client.ts';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import type { BenchCluster } from '../runner/cluster.ts';
import { nameOf } from '../runner/filled-store.ts';
import { type Client, expectStatus } from '../runner/load.ts';
import type { AtomicTarget, Target, TransactionTarget, WatchTarget } from './target.ts';

interface BatchResult {
  readonly status: number;
  readonly context?: string;
}

const WIPED = 'storage-2';
const REFILL_WITHIN_MS = 3_600_000;
const READ_CALLS = /^circlet_replica_call_duration_count\{.*circlet_call="read".*\} (\d+)$/gm;
/** The read that follows a change asks all owners. */
const REPLICAS_PER_READ = 3;

const atomicPathOf = (key: number) => `/v1/atomic/bench/${nameOf(key)}`;

export async function circletTarget(name: string, cluster: BenchCluster): Promise<Target & AsyncDisposable> {
  const { http, contexts, local } = cluster;
  const { layout, supervisor } = local;
  const isMoving = async () =>
    (await changeStatus(`http://127.0.0.1:${layout.coordinators[0]?.adminPort}`)).phase !== null;
  const hasAtomic = await hasAtomicKeys(http);
  const kinds = { node: layout.storage, 'NATS server': layout.nats, coordinator: layout.coordinators };

  async function batch(client: number, operations: readonly object[]): Promise<readonly BatchResult[]> {
    const body = Buffer.from(JSON.stringify({ operations }));
    const response = await http.request(client, 'POST', '/v1/batch', body, {
      'content-type': 'application/json',
    });
    const { results } = JSON.parse(expectStatus(response, 200).body.toString()) as {
      results: readonly BatchResult[];
    };
    const failed = results.find(({ status }) => status > 300);
    if (failed !== undefined) throw new Error(`operation in a batch ${failed.status}`);
    return results;
  }

  async function untilHealthy(): Promise<void> {
    for (const client of local.urls.keys())
      await untilSucceeds('every node responds to every coordinator', async () =>
        expectStatus(await http.request(client, 'GET', '/v1/kv/bench/absent?r=all&pr=all'), 404),
      );
  }

  return {
    name,
    get servers() {
      return cluster.servers;
    },
    cluster,
    async fill(keys, value) {
      await cluster.fill(keys, value.length);
      await cluster.deriveContexts(keys);
    },
    put: (client, key, value) => cluster.put(client, key, value),
    get: (client, key) => cluster.get(client, key),
    replace: (client, key, value) => cluster.replace(client, key, value),
    batch: {
      async put(client, keys, value) {
        const put = { op: 'put', bucket: 'bench', valueBase64: value.toString('base64') };
        const operations = keys.map((key) => ({ ...put, key: nameOf(key), context: contexts.get(key) }));
        const results = await batch(client, operations);
        keys.forEach((key, i) => contexts.set(key, results[i]?.context));
      },
      get: (client, keys) =>
        batch(
          client,
          keys.map((key) => ({ op: 'get', bucket: 'bench', key: nameOf(key) })),
        ),
    },
    atomic: hasAtomic ? await atomicTargetOf(http) : undefined,
    watches: (await hasWatches(cluster)) ? watchTargetOf(cluster) : undefined,
    async wipeNode() {
      await supervisor.kill(WIPED);
      rmSync(join(layout.shape.dataDir, WIPED), { recursive: true });
      return async (onTransfer) => {
        await Promise.all([
          supervisor.start(WIPED),
          until('the refill begins', isMoving, 60_000).then(onTransfer),
        ]);
        await until('the refill ends', async () => !(await isMoving()), REFILL_WITHIN_MS);
      };
    },
    async restart(change) {
      for (const node of layout.storage) await supervisor.stop(node.name);
      for (const { dataDir } of layout.storage) change(dataDir);
      await Promise.all(layout.storage.map((node) => supervisor.start(node.name)));
      await untilHealthy();
      await cluster.untilIdle();
    },
    writers() {
      const bucket = connect({ url: local.urls }).bucket('bench', { format: 'bytes' });
      const atomic = connect({ url: local.urls }).atomic('bench', { format: 'bytes' });
      return {
        default: (key, value) => bucket.set(nameOf(key), value),
        ...(hasAtomic && { atomic: async (key, value) => void (await atomic.set(nameOf(key), value)) }),
      };
    },
    victims: Object.entries(kinds).flatMap(([kind, plans]) =>
      plans.map((plan) => ({
        kind,
        choose: async () => ({
          pid: local.pid(plan.name),
          kill: () => supervisor.kill(plan.name),
          restart: () => supervisor.start(plan.name),
        }),
      })),
    ),
    untilHealthy,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
}

/** A checkout from before atomic keys has no such route. */
async function hasAtomicKeys(http: Client): Promise<boolean> {
  return (await http.request(0, 'GET', '/v1/atomic/bench?limit=1')).status !== 404;
}

async function atomicTargetOf(http: Client): Promise<AtomicTarget> {
  const hasTransactions = (await http.request(0, 'GET', '/v1/transaction')).status !== 404;
  const increment = Buffer.from(JSON.stringify({ operations: [{ op: 'increment', path: [], by: 1 }] }));
  const tags = new Map<number, string>();
  const sequences = new Map<number, number>();
  return {
    async compareAndSet(client, key, value) {
      const tag = tags.get(key);
      const headers = {
        'content-type': 'application/octet-stream',
        ...(tag === undefined ? { 'if-none-match': '*' } : { 'if-match': tag }),
      };
      const response = expectStatus(
        await http.request(client, 'PUT', atomicPathOf(key), value, headers),
        204,
      );
      tags.set(key, String(response.headers['etag']));
    },
    async get(client, key) {
      expectStatus(await http.request(client, 'GET', atomicPathOf(key)), 200);
    },
    async increment(client) {
      const sequence = (sequences.get(client) ?? 0) + 1;
      sequences.set(client, sequence);
      // These headers make the increment safe to retry, at the cost of one receipt per client in the value.
      const response = await http.request(client, 'PATCH', '/v1/atomic/bench/counter', increment, {
        'content-type': 'application/json',
        'idempotency-key': `client-${client}`,
        'circlet-sequence': String(sequence),
      });
      return (JSON.parse(expectStatus(response, 200).body.toString()) as { readonly counter: number })
        .counter;
    },
    transactions: hasTransactions ? transactionTargetOf(http, tags) : undefined,
  };
}

function transactionTargetOf(http: Client, tags: Map<number, string>): TransactionTarget {
  /** Returns the ETag of the written keys. A transaction that has found no turn within its timeout is repeated. */
  async function commit(client: number, steps: readonly object[]): Promise<string> {
    const body = Buffer.from(
      JSON.stringify({ operations: steps.map((step) => ({ bucket: 'bench', ...step })) }),
    );
    const response = await http.request(client, 'POST', '/v1/transaction', body, {
      'content-type': 'application/json',
    });
    if (response.status === 429) return await commit(client, steps);
    return (JSON.parse(expectStatus(response, 200).body.toString()) as { readonly etag: string }).etag;
  }
  const conditionOf = (key: number) => (tags.has(key) ? { ifMatch: tags.get(key) } : { ifNoneMatch: '*' });
  return {
    async compareAndSet(client, keys, value) {
      const valueBase64 = value.toString('base64');
      const puts = keys.map((key) => ({ op: 'put', key: nameOf(key), valueBase64, ...conditionOf(key) }));
      const etag = await commit(client, puts);
      for (const key of keys) tags.set(key, etag);
    },
    async put(client, names, value) {
      const puts = names.map((key) => ({ op: 'put', key, valueBase64: value.toString('base64') }));
      await commit(client, puts);
    },
    async increment(client, names) {
      const patches = names.map((key) => ({ op: 'patch', key, operations: [{ op: 'increment', path: [] }] }));
      await commit(client, patches);
    },
  };
}

async function hasWatches({ local }: BenchCluster): Promise<boolean> {
  const response = await fetch(`${local.urls[0]}/v1/watch/kv/bench?key=absent`);
  await response.body?.cancel();
  return response.status !== 404;
}

function watchTargetOf({ local }: BenchCluster): WatchTarget {
  const clientOf = (client: number) => connect({ url: local.urls[client % local.urls.length] as string });
  return {
    async watch(client, key, onValue) {
      const stop = new AbortController();
      const synced = Promise.withResolvers<void>();
      const follow = async () => {
        const options = { key: nameOf(key), signal: stop.signal };
        for await (const event of clientOf(client).raw.watch('bench', options)) {
          if (event.type === 'disconnected') throw event.error;
          if (event.type === 'synced') synced.resolve();
          if (event.type === 'change') for (const { value } of event.siblings) onValue(value);
        }
      };
      const ended = follow();
      await Promise.race([synced.promise, ended]);
      return () => {
        stop.abort();
        return ended;
      };
    },
    async reads() {
      const response = await fetch(`http://127.0.0.1:${local.layout.coordinators[0]?.metricsPort}/metrics`);
      const counts = [...(await response.text()).matchAll(READ_CALLS)];
      return counts.reduce((sum, [, count]) => sum + Number(count), 0) / REPLICAS_PER_READ;
    },
    async contender(client) {
      const locks = clientOf(client).atomic('bench');
      return (work) => locks.withLock('lock', ({ token }) => work(token));
    },
  };
}

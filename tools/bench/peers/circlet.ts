import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { Client } from '../load.ts';
import { type AtomicTarget, keyName, type Target } from './target.ts';

interface BatchResult {
  readonly status: number;
  readonly context?: string;
}

const pathOf = (key: number) => `/v1/kv/bench/${keyName(key)}`;
const atomicPathOf = (key: number) => `/v1/atomic/bench/${keyName(key)}`;

/** Starts three storage nodes, a coordinator and NATS with default settings, from `root` or this checkout. */
export async function startCirclet(name: string, connections: number, root?: string): Promise<Target> {
  const cluster = await startLocalCluster({ storage: 3, coordinators: 1, ...(root && { root }) });
  const http = new Client(cluster.urls, connections);
  const { coordinators, storage, nats } = cluster.layout;
  const pidsOf = (pods: readonly { readonly name: string }[]) => pods.map((pod) => cluster.pid(pod.name));
  /** The context from each key's last put. Without it, every put would add a sibling. */
  const contexts = new Map<number, string | undefined>();

  async function batch(client: number, operations: readonly object[]): Promise<readonly BatchResult[]> {
    const body = Buffer.from(JSON.stringify({ operations }));
    const response = await http.request(client, 'POST', '/v1/batch', body, {
      'content-type': 'application/json',
    });
    if (response.status !== 200) throw new Error(`batch ${response.status}`);
    const { results } = JSON.parse(response.body.toString()) as { results: readonly BatchResult[] };
    const failed = results.find(({ status }) => status > 300);
    if (failed !== undefined) throw new Error(`operation in a batch ${failed.status}`);
    return results;
  }

  return {
    name,
    servers: { coordinator: pidsOf(coordinators), storage: pidsOf(storage), nats: pidsOf(nats) },
    async put(client, key, value) {
      const context = contexts.get(key);
      const headers = {
        'content-type': 'application/octet-stream',
        ...(context && { 'circlet-context': context }),
      };
      const response = await http.request(client, 'PUT', pathOf(key), value, headers);
      if (response.status !== 204) throw new Error(`PUT ${response.status}`);
      contexts.set(key, String(response.headers['circlet-context']));
    },
    async get(client, key) {
      const { status } = await http.request(client, 'GET', pathOf(key));
      if (status !== 200 && status !== 300) throw new Error(`GET ${status}`);
    },
    batch: {
      async put(client, keys, value) {
        const put = { op: 'put', bucket: 'bench', valueBase64: value.toString('base64') };
        const operations = keys.map((key) => ({ ...put, key: keyName(key), context: contexts.get(key) }));
        const results = await batch(client, operations);
        keys.forEach((key, i) => contexts.set(key, results[i]?.context));
      },
      async get(client, keys) {
        await batch(
          client,
          keys.map((key) => ({ op: 'get', bucket: 'bench', key: keyName(key) })),
        );
      },
    },
    atomic: (await hasAtomicKeys(http)) ? atomicTargetOf(http) : undefined,
    async stop() {
      await http.close();
      await cluster.down();
    },
  };
}

/** A checkout from before atomic keys has no such route. */
async function hasAtomicKeys(http: Client): Promise<boolean> {
  return (await http.request(0, 'GET', '/v1/atomic/bench?limit=1')).status !== 404;
}

function atomicTargetOf(http: Client): AtomicTarget {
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
      const response = await http.request(client, 'PUT', atomicPathOf(key), value, headers);
      if (response.status !== 204) throw new Error(`PUT ${response.status}`);
      tags.set(key, String(response.headers['etag']));
    },
    async get(client, key) {
      const { status } = await http.request(client, 'GET', atomicPathOf(key));
      if (status !== 200) throw new Error(`GET ${status}`);
    },
    async increment(client) {
      const sequence = (sequences.get(client) ?? 0) + 1;
      sequences.set(client, sequence);
      // These headers make the increment safe to retry, at the cost of one receipt per client in the value.
      const { status, body } = await http.request(client, 'PATCH', '/v1/atomic/bench/counter', increment, {
        'content-type': 'application/json',
        'idempotency-key': `client-${client}`,
        'circlet-sequence': String(sequence),
      });
      if (status !== 200) throw new Error(`PATCH ${status}`);
      return (JSON.parse(body.toString()) as { readonly counter: number }).counter;
    },
  };
}

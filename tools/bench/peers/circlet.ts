import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { Client } from '../load.ts';
import { keyName, type Target } from './target.ts';

interface BatchResult {
  readonly status: number;
  readonly context?: string;
}

const pathOf = (key: number) => `/v1/kv/bench/${keyName(key)}`;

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
    async stop() {
      await http.close();
      await cluster.down();
    },
  };
}

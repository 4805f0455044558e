import type { BenchCluster } from '../runner/cluster.ts';
import { nameOf } from '../runner/filled-store.ts';
import { type Client, expectStatus } from '../runner/load.ts';
import type { AtomicTarget, Target } from './target.ts';

interface BatchResult {
  readonly status: number;
  readonly context?: string;
}

const atomicPathOf = (key: number) => `/v1/atomic/bench/${nameOf(key)}`;

export async function circletTarget(name: string, cluster: BenchCluster): Promise<Target> {
  const { http, contexts } = cluster;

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

  return {
    name,
    servers: cluster.servers,
    put: (client, key, value) => cluster.put(client, key, value),
    get: (client, key) => cluster.get(client, key),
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
    atomic: (await hasAtomicKeys(http)) ? atomicTargetOf(http) : undefined,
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
  };
}

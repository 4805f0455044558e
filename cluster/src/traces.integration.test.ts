// A trace accounts for its request's time, and for the nodes that failed it.

import { Sampler } from '@circlet/otel/traces/sampler.ts';
import type { Span } from '@circlet/otel/traces/span.ts';
import { traceWith } from '@circlet/otel/traces/tracing.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { startEmbedded } from './embedded.ts';
import type { EmbeddedReplica } from './embedded-replica.ts';

const PATIENCE = { timeout: 30_000 };

async function tracedCluster(sampler: string, members = 3) {
  const spans: Span[] = [];
  traceWith({ sampler: new Sampler({ OTEL_TRACES_SAMPLER: sampler }), end: (span) => void spans.push(span) });
  let replicas: readonly EmbeddedReplica[] = [];
  const cluster = await startEmbedded({
    members,
    version: '0.0.0',
    log: () => undefined,
    fatal: (error) => expect.unreachable(String(error)),
    addRoutes: (_app, _pod, { all }) => void (replicas = all),
  });
  onTestFinished(() => cluster.stop());
  /** Returns the status, and a function that returns the spans that have ended so far. */
  const send = async (method: string, path: string, body?: string) => {
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${cluster.url}/v1${path}`, { method, headers, body: body ?? null });
    await response.arrayBuffer();
    const id = response.headers.get('circlet-trace-id');
    return { status: response.status, trace: () => spans.filter(({ traceId }) => traceId === id) };
  };
  return { send, spans, replicas };
}

const times = <T>(count: number, each: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, i) => each(i)));
const puts = (...keys: readonly string[]): string =>
  JSON.stringify({ operations: keys.map((key) => ({ op: 'put', bucket: 'b', key, value: 1 })) });

/** The nodes that an operation skipped, or whose calls failed. */
function blamedIn(trace: readonly Span[]): readonly string[] {
  const blamed = trace.flatMap(({ attributes, error }) => [
    attributes['circlet.skipped'] ?? [],
    error === undefined ? [] : (attributes['circlet.node'] ?? []),
  ]);
  return [...new Set(blamed.flat().map((entry) => (entry as string).replace(/ .*/, '')))].toSorted();
}

describe.each(['always_on', 'always_off'])('with the sampler %s', (sampler) => {
  it('each failed request names both nodes that were cut off just before it', async () => {
    const { send, replicas } = await tracedCluster(sampler);
    await send('PUT', '/atomic/b/warm', '1');
    const silent = ['storage-1', 'storage-2'];
    for (const replica of replicas) if (silent.includes(replica.name)) replica.link = 'cut-off';
    const [atomic, plain, transaction, listing] = await Promise.all([
      times(12, (i) => send('PUT', `/atomic/b/${i}`, '1')),
      send('PUT', '/kv/b/k', '1'),
      send('POST', '/transaction', puts('x', 'y')),
      send('GET', '/kv/b?r=quorum'),
    ]);
    for (const { status, trace } of [...atomic, plain, transaction, listing]) {
      expect(status).toBeGreaterThanOrEqual(500);
      const root = trace().find(({ parentId }) => parentId === undefined);
      expect(root?.attributes['circlet.silent']).toEqual(silent);
    }
    for (const { trace } of [...atomic, plain])
      await expect.poll(() => blamedIn(trace()), PATIENCE).toEqual(silent);
  });
});

it('a request that meets the intent of a transaction has a span for that wait', async () => {
  const { send, spans } = await tracedCluster('always_on', 4);
  const meet = async (): Promise<readonly string[]> => {
    await Promise.all([
      send('POST', '/transaction', puts('a', 'b', 'c', 'd', 'e')),
      times(5, (i) => send('PUT', `/atomic/b/${'abcde'[i]}`, '2')),
    ]);
    return spans.map(({ name }) => name);
  };
  await expect.poll(meet, PATIENCE).toContain('wait for transaction');
});

it('a large put that waits for memory has a span for that wait', async () => {
  const { send, spans, replicas } = await tracedCluster('always_on');
  // A write holds its memory until its last copy is placed, and does not wait for that owner's window.
  for (const replica of replicas.slice(0, 1)) replica.link = 'slow';
  const value = 'v'.repeat(500_000);
  const flood = async (): Promise<readonly string[]> => {
    await times(24, (i) => send('PUT', `/kv/b/${i}`, value));
    return spans.map(({ name }) => name);
  };
  await expect.poll(flood, PATIENCE).toContain('wait for memory');
});

it('a long poll and a wait for a lock have spans for their waits', async () => {
  const { send } = await tracedCluster('always_on');
  await send('POST', '/locks/b/l');
  const waits = await Promise.all([send('POST', '/locks/b/l?wait=1'), send('GET', '/kv/b/absent?wait=1')]);
  const names = waits.flatMap(({ trace }) => trace().map(({ name }) => name));
  expect(names).toEqual(expect.arrayContaining(['wait for lock', 'wait for change']));
});

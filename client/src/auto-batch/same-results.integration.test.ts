import { loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, it } from 'vitest';
import { failureOf, newBucket, QUICK_RETRY, range } from '../../testing/helpers.ts';
import { type Circlet, CircletError, connect, type RawPutOptions } from '../index.ts';

/** Compares a client with `autoBatch` to one without, on a real cluster. */

const { url } = await clusterForFile();
const direct = connect({ url });

/** A story has a bucket of its own, and returns what it has observed. */
type Story = (client: Circlet, bucket: string, key: string) => Promise<unknown[]>;

const settled = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

const STORIES: Record<string, Story> = {
  async 'an ordinary key'(client, bucket, key) {
    const values = client.bucket<number>(bucket);
    return [
      await values.get(key),
      await values.set(key, 1, { ttlSeconds: 500 }),
      await values.update(key, (n = 0) => n + 1, { keepTtl: true }),
      await values.getEntry(key),
      await values.has(key),
      await values.touch(key, { ttlSeconds: 0 }),
      await values.getEntry(key),
      await values.delete(key),
      await values.delete(key),
      await values.touch(key, { ttlSeconds: 500 }),
    ];
  },

  async 'an atomic key'(client, bucket, key) {
    const values = client.atomic<number>(bucket);
    const first = await values.create(key, 1, { ttlSeconds: 500 });
    return [
      first,
      await values.create(key, 2),
      await values.compareAndSet(key, first, 3, { keepTtl: true, ttlSeconds: 900 }),
      await values.compareAndSet(key, first, 4),
      await values.increment(key),
      await values.getEntry(key),
      await values.update(key, (n = 0) => n * 2),
      await values.touch(key, { ttlSeconds: 900 }),
      await values.getEntry(key),
      await values.delete(key),
      await values.delete(key),
      await values.touch(key, { ttlSeconds: 900 }),
      await values.get(key),
    ];
  },

  async 'writes that nobody awaits'(client, bucket, key) {
    const seen = [];
    for (const lists of [client.bucket<number[]>(bucket), client.atomic<number[]>(bucket)]) {
      const append = (n: number) => lists.update(key, (list: number[] = []) => [...list, n]);
      await Promise.all([append(0), lists.delete(key), append(1), append(2), append(3)]);
      seen.push(await lists.get(key));
    }
    return seen;
  },

  async siblings(client, bucket, key) {
    const { raw } = client;
    const written = [await raw.put(bucket, key, '1'), await raw.put(bucket, key, '2')];
    const { siblings, ...read } = await raw.get(bucket, key);
    return [
      written,
      read,
      siblings.toSorted((a, b) => Number(a.value[0]) - Number(b.value[0])),
      await client.bucket<number>(bucket, { merge: (all) => Math.max(...all) }).get(key),
      await raw.put(bucket, key, '3', { replace: true }),
      await raw.get(bucket, key),
      await raw.delete(bucket, key),
      await raw.get(bucket, key),
    ];
  },

  async 'raw values'({ raw }, bucket, key) {
    const seen = [];
    for (const atomic of [false, true]) {
      const labels = { atomic, contentType: 'image/png', meta: { Source: 'a b' }, ttlSeconds: 500 };
      const put = (bytes: number[], options?: RawPutOptions) =>
        settled(
          raw.put(bucket, key, new Uint8Array(bytes), { ...labels, idempotencyKey: 'once', ...options }),
        );
      seen.push(
        await put([0, 255]),
        await put([0, 255]),
        await put([1]),
        await raw.get(bucket, key, { atomic }),
      );
      seen.push(await raw.touch(bucket, key, { atomic, ttlSeconds: 900 }));
      seen.push(
        await put([], { idempotencyKey: 'empty', replace: !atomic }),
        await raw.get(bucket, key, { atomic }),
      );
    }
    return seen;
  },

  async 'an lww bucket'({ raw }, bucket, key) {
    await raw.setBucket(bucket, { reconcile: 'lww' });
    return [await raw.put(bucket, key, '1'), await raw.put(bucket, key, '2'), await raw.get(bucket, key)];
  },

  async mistakes({ raw }, bucket, key) {
    await raw.setBucket(bucket, { valueBytes: 10 });
    await raw.put(bucket, key, '1', { atomic: true });
    return [
      await failureOf(raw.get(bucket, key, { r: 9 })),
      await failureOf(raw.get(bucket, key, { context: 'forged' })),
      await failureOf(raw.put(bucket, key, 'more than ten bytes')),
      await failureOf(raw.put(bucket, key, '2', { atomic: true, ifMatch: '"other"' })),
      await failureOf(raw.put(bucket, key, '2', { atomic: true, ifMatch: '*', ifAbsent: true })),
      await failureOf(raw.put(bucket, key, '2', { sequence: 1 })),
      await failureOf(raw.delete(bucket, key, { idempotencyKey: 'blind' })),
    ];
  },
};

/** These differ between any two writes. */
const UNIQUE = ['context', 'etag', 'revision', 'traceId', 'lastModified', 'expiresAt'];

function comparable(value: unknown, name = ''): unknown {
  if (UNIQUE.includes(name)) return typeof value;
  if (name === 'ttlSeconds' && typeof value === 'number') return Math.ceil(value / 200);
  if (Array.isArray(value)) return value.map((each) => comparable(each));
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).map(([field, each]) => [field, comparable(each, field)]);
  return { ...Object.fromEntries(fields), ...(value instanceof CircletError && { message: value.message }) };
}

describe.each([
  ['node:http', undefined],
  ['fetch', fetch],
])('over %s', (_name, fetch) => {
  async function setUp(autoBatch = true) {
    const proxy = await proxyTo(url);
    const client = connect({ url: proxy.url, fetch, retry: QUICK_RETRY, autoBatch });
    return { proxy, client, bucket: newBucket() };
  }

  it('a concurrent mixed workload has the same results and errors with and without batches', async () => {
    const run = async (autoBatch: boolean) => {
      const { proxy, client } = await setUp(autoBatch);
      const stories = Object.entries(STORIES).map(async ([name, story]) => {
        const bucket = newBucket();
        const keys = ['plain', 'a/b?c&d=%2F', 'Zürich 🏔', ' + '];
        return [name, comparable(await Promise.all(keys.map((key) => story(client, bucket, key))))];
      });
      return { seen: Object.fromEntries(await Promise.all(stories)), requests: proxy.seen.length };
    };
    const [alone, batched] = [await run(false), await run(true)];
    expect(batched.seen).toStrictEqual(alone.seen);
    expect(batched.requests).toBeLessThan(alone.requests / 2);
  });

  it('a read in a batch returns the same tags, contexts and dates as one alone', async () => {
    const { proxy, client, bucket } = await setUp();
    const kinds = [{ atomic: false }, { atomic: true }];
    for (const kind of kinds) await direct.raw.put(bucket, 'k', 'v', { ...kind, meta: { city: 'Zürich' } });
    const read = ({ raw }: Circlet) =>
      Promise.all(kinds.map(async (kind) => ({ ...(await raw.get(bucket, 'k', kind)), traceId: '' })));
    expect(await read(client)).toStrictEqual(await read(direct));
    expect(proxy.seen).toHaveLength(1);
  });

  it('the writes of a batch whose response is lost are applied once', async () => {
    const { proxy, client, bucket } = await setUp();
    const labels = { contentType: 'text/plain', meta: { b: '1', a: '2' }, ttlSeconds: 500, keepTtl: true };
    await direct.atomic(bucket).set('old', 1);
    proxy.next(loseResponse);
    const results = await Promise.all([
      client.raw.put(bucket, 'k', 'v', labels),
      client.raw.put(bucket, 'replaced', 'v', { replace: true }),
      client.raw.put(bucket, 'k', 'v', { ...labels, atomic: true, ifAbsent: true }),
      client.raw.delete(bucket, 'old', { atomic: true }),
    ]);
    expect(proxy.seen.map(({ method }) => method).toSorted()).toEqual([
      'DELETE',
      'POST',
      'PUT',
      'PUT',
      'PUT',
    ]);
    expect(results).toMatchObject([
      { replayed: true },
      {},
      { replayed: true },
      { replayed: true, existed: true },
    ]);
    for (const key of ['k', 'replaced']) expect((await direct.raw.get(bucket, key)).siblings).toHaveLength(1);
  });
});

it('gets return all values and siblings that a batch has no room for', async () => {
  const { raw } = connect({ url, retry: false, autoBatch: true });
  const bucket = newBucket();
  const large = new Uint8Array(500_000);
  const keys = range(40).map((i) => `k${i}`);
  for (const key of ['siblings', 'siblings', 'siblings', ...keys]) await direct.raw.put(bucket, key, large);
  const reads = await Promise.all(['siblings', ...keys].map((key) => raw.get(bucket, key)));
  expect(reads.map(({ siblings }) => siblings.map(({ value }) => value.length))).toEqual([
    [500_000, 500_000, 500_000],
    ...keys.map(() => [500_000]),
  ]);
});

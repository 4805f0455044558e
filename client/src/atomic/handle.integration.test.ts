import { loseResponse, respond, type SeenRequest, silence } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import * as z from 'zod';
import { all, failureOf, newBucket, QUICK_RETRY, range } from '../../testing/helpers.ts';
import { type ConnectOptions, connect, type Entry, type IncrementOptions, type Version } from '../index.ts';

const cluster = await clusterForFile();
const newClient = () => connect({ url: cluster.url });

/** `near` goes through a proxy that a test can make fail, and `far` is another client of the same bucket. */
async function setUp<T = number>(options?: Partial<ConnectOptions>) {
  const proxy = await proxyTo(cluster.url);
  const name = newBucket();
  const client = connect({ url: proxy.url, retry: QUICK_RETRY, ...options });
  return { proxy, name, client, near: client.atomic<T>(name), far: newClient().atomic<T>(name) };
}

/** Sends the first of these requests to the cluster now, as a coordinator would that was frozen. */
function deliverLate(requests: readonly SeenRequest[]): Promise<Response> {
  const { method, path, headers, body } = requests[0] as SeenRequest;
  return fetch(cluster.url + path, { method, headers: headers as Record<string, string>, body });
}

describe('atomic keys', () => {
  it('an atomic key is separate from the ordinary key of the same name, and ignores default quorums', async () => {
    const { client, name, near } = await setUp({ r: 'all', w: 'all', sloppy: false });
    await client.bucket(name).set('a/b é', 1);
    expect(await near.get('a/b é')).toBeUndefined();
    const version = await near.set('a/b é', 2, { ttlSeconds: 500 });
    expect(await near.getEntry('a/b é')).toEqual({
      ...version,
      value: 2,
      ttlSeconds: expect.closeTo(500, -2),
      expiresAt: expect.any(String),
    });
    await near.set('other', 3);
    expect(await all(near.keys())).toEqual(['a/b é', 'other']);
    await near.delete('a/b é');
    expect(await all(near.keys({ prefix: 'a' }))).toEqual([]);
    expect(await client.bucket(name).get('a/b é')).toBe(1);
  });

  it('of ten clients that create one key at once, exactly one succeeds', async () => {
    const name = newBucket();
    const results = await Promise.all(range(10).map((i) => newClient().atomic(name).create('k', i)));
    const winner = await newClient().atomic(name).get('k');
    expect(range(10).filter((i) => results[i] !== undefined)).toEqual([winner]);
  });

  it('compareAndSet and compareAndDelete refuse an old version, even if the value is the same again', async () => {
    const { near } = await setUp();
    const first = await near.set('k', 1);
    const second = (await near.compareAndSet('k', await near.getEntry('k'), 1)) as Version;
    expect(await near.compareAndSet('k', first, 3)).toBeUndefined();
    expect(await near.compareAndSet('k', undefined, 3)).toBeUndefined();
    expect(await near.compareAndDelete('k', first)).toBe(false);
    expect(await near.compareAndDelete('k', second)).toBe(true);
    expect(await near.compareAndSet('k', second, 3)).toBeUndefined();
    expect((await near.compareAndSet('k', undefined, 4))?.revision).toBeGreaterThan(second.revision);
  });

  it('four clients that each update a number five times end at 20', async () => {
    const name = newBucket();
    const results = await Promise.all(
      range(4).flatMap(() => {
        const numbers = newClient().atomic<number>(name);
        return range(5).map(() => numbers.update('k', (n = 0) => n + 1));
      }),
    );
    expect(results.toSorted((a, b) => a - b)).toEqual(range(20).map((i) => i + 1));
  });

  it.each([true, false])(
    'an update keeps the digits, content type and metadata that it does not change (atomic: %s)',
    async (atomic) => {
      const { client, name } = await setUp();
      const kept = { contentType: 'application/ld+json', meta: { source: 'signup' } };
      await client.raw.put(name, 'k', '{"id":7205759403792793611,"paid":false}', { ...kept, atomic });
      const orders = atomic ? client.atomic<object>(name) : client.bucket<object>(name);
      await orders.update('k', (order) => ({ ...order, paid: true }));
      const value = new TextEncoder().encode('{"id":7205759403792793611,"paid":true}');
      expect((await client.raw.get(name, 'k', { atomic })).siblings).toMatchObject([{ ...kept, value }]);
    },
  );

  it('compareAndSet keeps the digits and the metadata of the entry that it replaces', async () => {
    const { client, name, near } = await setUp<object>();
    const texts = client.atomic(name, { format: 'text' });
    await client.raw.put(name, 'k', '{"id":7205759403792793611}', { atomic: true, meta: { a: 'b' } });
    const entry = await near.getEntry('k');
    await near.compareAndSet('k', entry, { ...entry?.value, paid: true });
    expect(await texts.get('k')).toBe('{"id":7205759403792793611,"paid":true}');
    expect((await client.raw.get(name, 'k', { atomic: true })).siblings[0]?.meta).toEqual({ a: 'b' });
  });

  it('an increment that is overtaken by its hedge counts once, also when it arrives after all', async () => {
    const { proxy, name, far } = await setUp();
    proxy.fault = () => silence;
    expect(
      await connect({ url: [proxy.url, cluster.url] })
        .atomic(name)
        .increment('k'),
    ).toBe(1);
    await deliverLate(proxy.sent('PATCH'));
    expect(await far.get('k')).toBe(1);
  });

  it('an update that loses every race fails with contention and writes nothing', async () => {
    const { near, far } = await setUp();
    const change = async () => -(await far.increment('k'));
    expect(await failureOf(near.update('k', change, { attempts: 3 }))).toMatchObject({
      code: 'contention',
      outcome: 'none',
    });
    expect(await far.get('k')).toBe(3);
  });

  it('an increment beyond its bounds or of a string is refused and changes nothing', async () => {
    const { near } = await setUp<unknown>();
    await near.set('k', { stock: { tea: 2 }, name: 'shop' });
    const take = (count: number) => near.increment('k', -count, { path: ['stock', 'tea'], min: 0 });
    expect(await failureOf(take(3))).toMatchObject({
      code: 'out_of_range',
      outcome: 'none',
      problem: { operation: 0 },
    });
    expect(await take(2)).toBe(0);
    expect((await failureOf(near.increment('k', 2, { path: 'sold', max: 1 }))).code).toBe('out_of_range');
    expect((await failureOf(near.increment('k', 1, { path: 'name' }))).code).toBe('wrong_type');
    expect(await near.get('k')).toEqual({ stock: { tea: 0 }, name: 'shop' });
  });

  it('a rate-limit hit takes one request, and its result and its refusal give the time left', async () => {
    const { near, far, proxy } = await setUp();
    const hit = () => near.incrementEntry('k', 1, { max: 1, ttlSeconds: 500 });
    const first = await hit();
    const { expiresAt } = (await far.getEntry('k')) as Entry<number>;
    const expiry = { ttlSeconds: expect.closeTo(500, -2), expiresAt: expect.any(String) };
    expect(first).toMatchObject({ ...expiry, value: 1 });
    const refusal = await failureOf(hit());
    expect(refusal).toMatchObject({ code: 'out_of_range', problem: expiry });
    expect(first.expiresAt).toEqual(expiresAt);
    expect(refusal.problem?.expiresAt).toEqual(expiresAt);
    expect(proxy.seen).toHaveLength(2);
  });

  it('an increment with keepTtl gives its TTL only to a counter that has none', async () => {
    const { near } = await setUp();
    const ttlAfter = async (options: IncrementOptions) =>
      (await near.incrementEntry('k', 1, options)).ttlSeconds;
    expect(await ttlAfter({ keepTtl: true })).toBeUndefined();
    expect(await ttlAfter({ ttlSeconds: 500 })).toBeUndefined();
    expect(await ttlAfter({ ttlSeconds: 500, keepTtl: true })).toBeCloseTo(500, -2);
    expect(await ttlAfter({ ttlSeconds: 9000, keepTtl: true })).toBeCloseTo(500, -2);
  });

  it('of ten clients that take one key at once, exactly one gets the value', async () => {
    const { name, far } = await setUp();
    await far.set('k', 7);
    const results = await Promise.all(range(10).map(() => newClient().atomic(name).take('k')));
    expect(results.filter((value) => value !== undefined)).toEqual([7]);
    expect(await far.has('k')).toBe(false);
  });

  it('take returns the value that it deleted, after another write and a lost response', async () => {
    const { near, far, proxy } = await setUp();
    await far.set('k', 1);
    proxy.fault = async ({ method }) => {
      if (method !== 'DELETE') return undefined;
      if (proxy.sent('DELETE').length === 1) await far.set('k', 2);
      return proxy.sent('DELETE').length === 2 ? loseResponse : undefined;
    };
    expect(await near.take('k')).toBe(2);
    expect(await far.has('k')).toBe(false);
  });

  it('take keeps a value that it cannot decode', async () => {
    const { client, name, near } = await setUp();
    await client.raw.put(name, 'k', 'not JSON', { atomic: true });
    expect(await failureOf(near.take('k'))).toMatchObject({ code: 'invalid_value', outcome: 'none' });
    expect(await near.has('k')).toBe(true);
  });

  it('a patch applies its operations as they were at the call', async () => {
    const { near } = await setUp<unknown>();
    const values = ['b', 'a'];
    const patched = near.patch('k', [
      { op: 'add', path: ['tags'], values },
      { op: 'increment', path: ['likes'], by: 5 },
    ]);
    values.push('late');
    const { counter, ...version } = await patched;
    expect(counter).toBe(5);
    expect(await near.getEntry('k')).toMatchObject({ ...version, value: { tags: ['a', 'b'], likes: 5 } });
    const stale = near.patch('k', [{ op: 'unset', path: ['tags'] }], { ifMatch: '"0"' });
    expect((await failureOf(stale)).code).toBe('precondition_failed');
  });

  it('40 simultaneous increments use eight writer ids, and keep their place among other writes', async () => {
    const { near, proxy } = await setUp();
    const first = near.set('k', 1_000);
    const sums = Promise.all(range(40).map(() => near.increment('k')));
    const doubled = near.update('k', (n = 0) => 2 * n);
    await first;
    expect((await sums).toSorted((a, b) => a - b)).toEqual(range(40).map((i) => 1_001 + i));
    expect(await doubled).toBe(2_080);
    expect(new Set(proxy.sent('PATCH').map(({ headers }) => headers['idempotency-key'])).size).toBe(8);
  });

  it('a revision above 2^53 keeps every digit, and an ETag that a proxy rewrote is restored', async () => {
    const { near, proxy } = await setUp();
    const headers = {
      etag: 'W/"x-gzip"',
      'circlet-etag': '"x"',
      'circlet-revision': '18446744073709551615',
      'circlet-trace-id': 't',
    };
    proxy.failNext('GET', respond(200, '1', headers));
    expect(await near.getEntry('k')).toMatchObject({ etag: '"x"', revision: 2n ** 64n - 1n });
  });

  it('a mistaken argument of an atomic call is named, and nothing is sent', async () => {
    const { near, client, name, proxy } = await setUp<unknown>();
    const typed = client.atomic(name, { schema: z.number() });
    for (const [call, text] of [
      [() => near.compareAndSet('k', 5 as never, 6), 'not the value itself'],
      [() => near.compareAndDelete('k', undefined as never), 'getEntry()'],
      [() => near.increment('k', { min: 0 } as never), 'increment(key, 1, options)'],
      [() => near.increment('k', 2 ** 53), 'safe integer'],
      [() => near.increment('k', 1, { min: Number.NaN }), 'NaN'],
      [() => near.patch('k', { op: 'unset' } as never), 'must be an array'],
      [() => near.set('k', 1, { w: 'all' } as never), 'no option "w"'],
      [() => near.set('..', 1), 'URL path'],
      [() => near.update('k', 1 as never), 'takes a function'],
      [() => near.lock('k', { ttlSeconds: 0 }), 'from 1 to'],
      [() => near.withLock('k', {} as never), 'function to run'],
      [() => typed.create('k', 'text' as never), 'schema'],
      [() => client.atomic(name, { format: 'text' }).increment('k'), 'format json'],
    ] as const)
      expect(await failureOf(call())).toMatchObject({
        outcome: 'none',
        message: expect.stringContaining(text),
      });
    expect(() => client.atomic('a'.repeat(128))).toThrow('the limit is 127');
    expect(proxy.seen).toEqual([]);
  });
});

describe('atomic keys under failures', () => {
  it.each([
    ['node:http', undefined],
    ['fetch', fetch],
  ])('an increment over %s that fails over after a lost response counts once', async (_name, fetch) => {
    const [one, two] = [await proxyTo(cluster.url), await proxyTo(cluster.url)];
    const name = newBucket();
    const far = newClient().atomic(name);
    one.failNext('PATCH', loseResponse);
    two.fault = async () => void (await far.increment('k', 10));
    expect(
      await connect({ url: [one.url, two.url], fetch })
        .atomic(name)
        .increment('k'),
    ).toBe(1);
    expect(await far.get('k')).toBe(11);
  });

  it('an update whose response is lost is not applied again after another client has written', async () => {
    const { near, far, proxy } = await setUp();
    proxy.fault = async ({ method }) => {
      if (method !== 'PUT') return undefined;
      return proxy.sent('PUT').length === 1 ? loseResponse : void (await far.increment('k', 10));
    };
    expect(await near.update('k', (n = 0) => n + 1)).toBe(1);
    expect(await far.get('k')).toBe(11);
  });

  it('the retry of an atomic delete spares a value that was written in between', async () => {
    const { near, far, proxy } = await setUp();
    await far.set('k', 1);
    proxy.fault = async () =>
      proxy.sent('DELETE').length === 1 ? loseResponse : void (await far.set('k', 2));
    await near.delete('k');
    expect(await far.get('k')).toBe(2);
  });

  it("a request that the client gave up on cannot be applied after the client's next write", async () => {
    const { near, far, proxy } = await setUp({ retry: { ...QUICK_RETRY, attempts: 2 } });
    proxy.failNext('PATCH', respond(502), respond(502));
    expect((await failureOf(near.increment('k', 100))).outcome).toBe('unknown');
    expect(await near.increment('k')).toBe(1);
    expect(await (await deliverLate(proxy.sent('PATCH'))).json()).toMatchObject({ code: 'sequence_passed' });
    expect(await far.get('k')).toBe(1);
  });

  it('a call with an idempotency key can be repeated by another client', async () => {
    const { near, far, proxy } = await setUp({ retry: false });
    proxy.failNext('PATCH', loseResponse);
    expect((await failureOf(near.increment('k', 5, { idempotencyKey: 'order-1' }))).outcome).toBe('unknown');
    expect(await far.increment('k', 5, { idempotencyKey: 'order-1' })).toBe(5);
  });

  it('the client does not retry an atomic write whose receipt may have expired', async () => {
    const { near, proxy } = await setUp();
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    proxy.fault = () => {
      vi.setSystemTime(Date.now() + 6 * 60_000);
      return loseResponse;
    };
    expect(await failureOf(near.increment('k'))).toMatchObject({ code: 'no_response', outcome: 'unknown' });
    expect(proxy.sent('PATCH')).toHaveLength(1);
  });

  it('a compareAndSet that is refused after an unknown attempt reports that it lost', async () => {
    const { near, far, proxy } = await setUp();
    const old = await far.set('k', 1);
    await far.set('k', 2);
    proxy.failNext('PUT', respond(502));
    expect(await near.compareAndSet('k', old, 3)).toBeUndefined();
  });

  it('a create that is refused after an unknown attempt reports that it lost, and that attempt stays refused', async () => {
    const { near, far, proxy } = await setUp();
    await far.set('k', 1);
    proxy.failNext('PUT', respond(502));
    expect(await near.create('k', 2)).toBeUndefined();
    // All clients of this process share writer ids, and a higher sequence number would also stop the attempt.
    await far.delete('k', { idempotencyKey: 'another-process' });
    expect((await deliverLate(proxy.sent('PUT'))).status).toBe(412);
    expect(await far.get('k')).toBeUndefined();
  });

  it('a create whose refusal is not marked final fails with an unknown outcome', async () => {
    const { near, proxy } = await setUp();
    proxy.failNext('PUT', respond(502), respond(412, { code: 'precondition_failed' }));
    expect((await failureOf(near.create('k', 2))).outcome).toBe('unknown');
  });

  it('without a majority of owners, atomic reads, writes and listings fail', async () => {
    const { near } = await setUp({ retry: false });
    await near.set('k', 1);
    for (const name of cluster.replicas.slice(1)) await cluster.stopReplica(name);
    expect((await failureOf(near.get('k'))).code).toBe('quorum_unavailable');
    expect((await failureOf(near.create('k', 2))).code).toBe('quorum_unavailable');
    expect((await failureOf(all(near.keys()))).retryable).toBe(true);
  });
});

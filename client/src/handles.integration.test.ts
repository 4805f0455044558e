import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, expectTypeOf, it } from 'vitest';
import * as z from 'zod';
import { all, failureOf, newBucket, range } from '../testing/helpers.ts';
import { type BatchError, connect, UNCHANGED } from './index.ts';

/** The calls that both handles have. */
const { url } = await clusterForFile();
const direct = connect({ url });

describe.each(['bucket', 'atomic'] as const)('a handle from %s()', (kind) => {
  async function setUp(options?: { ttlSeconds: number }) {
    const proxy = await proxyTo(url);
    const client = connect({ url: proxy.url });
    const name = newBucket();
    const numbers =
      kind === 'bucket' ? client.bucket<number>(name, options) : client.atomic<number>(name, options);
    /** In thousands of seconds, so that a slow machine does not matter. */
    const ttlOf = async (key: string) => Math.round(((await numbers.getEntry(key))?.ttlSeconds ?? 0) / 1000);
    const requestsOf = async (call: () => Promise<unknown>) => {
      const before = proxy.seen.length;
      return { result: await call(), requests: proxy.seen.length - before };
    };
    return { proxy, name, numbers, ttlOf, requestsOf };
  }

  it('touch changes the expiry in one request, and creates no key', async () => {
    const { numbers, ttlOf, requestsOf } = await setUp({ ttlSeconds: 1000 });
    await numbers.set('k', 1);
    expect(await requestsOf(() => numbers.touch('k', { ttlSeconds: 5000 }))).toEqual({
      result: true,
      requests: 1,
    });
    const entry = await numbers.getEntry('k');
    expect(entry?.value).toBe(1);
    expect((Date.parse(entry?.expiresAt ?? '') - Date.now()) / 1000).toEqual(expect.closeTo(5000, -2));
    await numbers.touch('k', { ttlSeconds: 0 });
    expect(await numbers.getEntry('k')).toMatchObject({ ttlSeconds: undefined, expiresAt: undefined });
    await numbers.touch('k');
    expect(await ttlOf('k')).toBe(1);
    expect(await numbers.touch('missing')).toBe(false);
    expect(await numbers.getEntry('missing')).toBeUndefined();
  });

  it('touch refuses to guess a TTL, and does not take the 404 of a wrong URL for a missing key', async () => {
    const { numbers, proxy } = await setUp();
    expect(await failureOf(numbers.touch('k'))).toMatchObject({ code: 'invalid_parameter', outcome: 'none' });
    proxy.fault = () => respond(404, { code: 'not_found', reason: 'no_route' }, { 'circlet-trace-id': 't' });
    for (const call of [() => numbers.touch('k', { ttlSeconds: 1 }), () => numbers.has('k')])
      expect((await failureOf(call())).message).toContain('no such route');
  });

  it('a write with keepTtl keeps the instant of expiry, and its TTL applies only to a key without one', async () => {
    const { numbers, ttlOf } = await setUp();
    await numbers.set('k', 1, { ttlSeconds: 1000, keepTtl: true });
    const expiresAt = (await numbers.getEntry('k'))?.expiresAt;
    await numbers.set('k', 2, { keepTtl: true });
    await numbers.setMany([['k', 3]], { ttlSeconds: 5000, keepTtl: true });
    await numbers.update('k', (n = 0) => n + 1, { keepTtl: true });
    expect(await numbers.getEntry('k')).toMatchObject({ value: 4, expiresAt });
    expect(await ttlOf('k')).toBe(1);
  });

  it("update keeps the expiry or its absence, and the bucket's default applies only to a new value", async () => {
    const { numbers, name, ttlOf } = await setUp();
    await direct.raw.setBucket(name, { ttlSeconds: 9000 });
    await numbers.set('expiring', 1, { ttlSeconds: 1000 });
    await numbers.set('endless', 1, { ttlSeconds: 0 });
    const expiresAt = (await numbers.getEntry('expiring'))?.expiresAt;
    for (const key of ['expiring', 'endless', 'new']) await numbers.update(key, () => 2);
    expect(await numbers.getEntry('expiring')).toMatchObject({ value: 2, expiresAt });
    expect([await ttlOf('endless'), await ttlOf('new')]).toEqual([0, 9]);
    await numbers.update('expiring', () => 3, { keepTtl: false });
    await numbers.update('new', () => 3, { ttlSeconds: 0 });
    expect([await ttlOf('expiring'), await ttlOf('new')]).toEqual([9, 0]);
  });

  it("update renews the handle's TTL", async () => {
    const { numbers, ttlOf } = await setUp({ ttlSeconds: 5000 });
    await numbers.set('k', 1, { ttlSeconds: 1000 });
    await numbers.update('k', () => 2);
    expect(await ttlOf('k')).toBe(5);
  });

  it('an item of entries is a plain pair that also has the fields of its entry', async () => {
    const { numbers } = await setUp({ ttlSeconds: 1000 });
    await numbers.set('k', 1);
    const items = await all(numbers.entries());
    expect(items).toStrictEqual([['k', 1]]);
    expect(JSON.stringify(items)).toBe('[["k",1]]');
    const entry = { ...(await numbers.getEntry('k')), key: 'k', ttlSeconds: expect.closeTo(1000, -2) };
    for (const [field, value] of Object.entries(entry)) expect(items[0]).toHaveProperty(field, value);
  });

  it('entries skips and reports the values that it cannot read if it has onError, and still fills its limit', async () => {
    const name = newBucket();
    const schema = z.number();
    const numbers = kind === 'bucket' ? direct.bucket(name, { schema }) : direct.atomic(name, { schema });
    for (const [key, json] of Object.entries({ a: '1', b: '"text"', c: '{', d: '4', e: '5' }))
      await direct.raw.put(name, key, json, { atomic: kind === 'atomic' });
    expect(await failureOf(all(numbers.entries()))).toMatchObject({ code: 'invalid_value', key: 'b' });
    const reported: string[][] = [];
    const onError = (error: Error, key: string) => void reported.push([error.name, key]);
    expect(await all(numbers.entries({ onError, limit: 2 }))).toEqual([
      ['a', 1],
      ['d', 4],
    ]);
    expect(reported).toEqual([
      ['ValueError', 'b'],
      ['ValueError', 'c'],
    ]);
  });

  it('has takes one request and downloads no value', async () => {
    const { numbers, proxy, requestsOf } = await setUp();
    await numbers.set('k', 1);
    const statuses: number[] = [];
    proxy.fault = () => (forward) => forward().then((reply) => (statuses.push(reply.status), reply));
    expect(await requestsOf(() => numbers.has('k'))).toEqual({ result: true, requests: 1 });
    expect(await numbers.has('missing')).toBe(false);
    expect(statuses).toEqual([304, 404]);
  });

  it('delete returns whether the key had a value', async () => {
    const { numbers } = await setUp();
    await numbers.set('k', 0);
    expect(await numbers.delete('k')).toBe(true);
    expect(await numbers.delete('k')).toBe(false);
    expect(await numbers.delete('new')).toBe(false);
  });

  it('an update that returns UNCHANGED writes nothing and returns the current value', async () => {
    const { numbers, requestsOf } = await setUp();
    await numbers.set('k', 1);
    expect(await requestsOf(() => numbers.update('k', () => UNCHANGED))).toEqual({ result: 1, requests: 1 });
    expect(await numbers.update('missing', () => UNCHANGED)).toBeUndefined();
  });

  it('entries lists a range with its values in one request', async () => {
    const { numbers, requestsOf } = await setUp();
    await numbers.setMany(range(5).map((i) => [`k${i}`, i]));
    expect(await requestsOf(() => all(numbers.entries({ end: 'k4', reverse: true, limit: 2 })))).toEqual({
      result: [
        ['k3', 3],
        ['k2', 2],
      ],
      requests: 1,
    });
  });

  it("setMany takes a TTL for each entry, which wins over the call's", async () => {
    const { numbers, ttlOf } = await setUp();
    await numbers.set('own', 0, { ttlSeconds: 9000 });
    await numbers.setMany(
      [
        ['own', 1, { ttlSeconds: 2000 }],
        ['never', 1, { ttlSeconds: 0 }],
        ['call', 1],
      ],
      { ttlSeconds: 1000, keepTtl: true },
    );
    expect(await Promise.all(['own', 'never', 'call'].map(ttlOf))).toEqual([2, 0, 1]);
    const mistaken = numbers.setMany([
      ['new', 1],
      ['k', 1, { ttl: 5 } as never],
    ]);
    expect((await failureOf(mistaken)).outcome).toBe('none');
    expect(await numbers.has('new')).toBe(false);
  });

  it('the calls for many keys apply in call order, and deleteAll counts what it deletes', async () => {
    const { numbers } = await setUp();
    const keys = range(40).map((i) => `a/${i}`);
    await Promise.all([
      numbers.setMany([...keys, 'b'].map((key) => [key, 1])),
      numbers.set('b', 2),
      numbers.deleteMany(['a/0']),
    ]);
    expect([...(await numbers.getMany(['b', 'a/0', 'a/1']))]).toEqual([
      ['b', 2],
      ['a/1', 1],
    ]);
    expect(await numbers.deleteAll({ prefix: 'a/' })).toBe(39);
    expect(await all(numbers.keys())).toEqual(['b']);
  });

  it('getMany reports a key that fails, with the values of the others', async () => {
    const { name, numbers } = await setUp();
    await numbers.set('good', 1);
    await direct.raw.put(name, 'bad', 'not JSON', { atomic: kind === 'atomic' });
    const { errors, values } = (await failureOf(numbers.getMany(['bad', 'good']))) as BatchError;
    expect([...errors]).toMatchObject([['bad', { code: 'invalid_value' }]]);
    expect([...values]).toMatchObject([['good', 1]]);
  });
});

it("update's result can be undefined only if the function can return UNCHANGED", async () => {
  const numbers = direct.bucket<number>(newBucket());
  expectTypeOf(await numbers.update('k', (n = 0) => n + 1)).toEqualTypeOf<number>();
  const doubled = await numbers.update('k', async (n) => (n === undefined ? UNCHANGED : 2 * n));
  expectTypeOf(doubled).toEqualTypeOf<number | undefined>();
  expect(doubled).toBe(2);
});

describe('atomic keys', () => {
  it('compareAndSet keeps the expiry, whichever version it expects', async () => {
    const numbers = direct.atomic(newBucket());
    await numbers.set('k', 0, { ttlSeconds: 1000 });
    const expiresAt = (await numbers.getEntry('k'))?.expiresAt;
    const [listed] = await all(numbers.entries());
    const revision = (await numbers.compareAndSet('k', listed, 1))?.revision ?? 0n;
    await numbers.compareAndSet('k', { revision }, 2);
    await numbers.compareAndSet('k', await numbers.getEntry('k'), 3);
    expect(await numbers.getEntry('k')).toMatchObject({ value: 3, expiresAt });
  });

  it('a transaction keeps the expiry of the keys that it reads or checks, and of no others', async () => {
    const numbers = direct.atomic(newBucket());
    await numbers.setMany(
      ['read', 'checked', 'plain'].map((key) => [key, 0]),
      { ttlSeconds: 1000 },
    );
    const entry = await numbers.getEntry('checked');
    await direct.transact(async (tx) => {
      tx.create(numbers, 'own', 0, { ttlSeconds: 1000 }).set(numbers, 'plain', 1);
      for (const key of ['read', 'own']) tx.set(numbers, key, Number(await tx.get(numbers, key)) + 1);
      tx.set(numbers, 'checked', 1).check(numbers, 'checked', entry);
    });
    const items = await all(numbers.entries());
    expect(items.map(({ value }) => value)).toEqual([1, 1, 1, 1]);
    expect(items.filter(({ expiresAt }) => expiresAt).map(({ key }) => key)).toEqual([
      'checked',
      'own',
      'read',
    ]);
  });

  it('with a schema, no patch and no increment of a field creates a key', async () => {
    const events = direct.atomic(newBucket(), { schema: z.object({ url: z.string(), tries: z.number() }) });
    const patch = [{ op: 'increment', path: ['tries'], by: 1 }] as const;
    const calls = [
      () => events.patch('k', patch),
      () => events.increment('k', 1, { path: 'tries' }),
      () => direct.transaction().patch(events, 'k', patch).commit(),
      () => direct.transaction().increment(events, 'k', 1, { path: 'tries' }).commit(),
      () => direct.transact(async (tx) => void (await tx.get(events, 'k'), tx.patch(events, 'k', patch))),
    ];
    const refused = {
      code: 'precondition_failed',
      outcome: 'none',
      message: expect.stringContaining('schema'),
    };
    for (const call of calls) expect(await failureOf(call())).toMatchObject(refused);
    await events.create('k', { url: 'u', tries: 0 });
    for (const call of calls) await call();
    expect(await events.get('k')).toEqual({ url: 'u', tries: calls.length });
  });

  it('with a schema, the increment of a whole value still creates its key', async () => {
    const counters = direct.atomic(newBucket(), { schema: z.number() });
    await counters.increment('a');
    await direct.transaction().increment(counters, 'b').commit();
    expect(await all(counters.entries())).toEqual([
      ['a', 1],
      ['b', 1],
    ]);
  });
});

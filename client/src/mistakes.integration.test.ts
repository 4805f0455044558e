import { deadUrl, loseResponse, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { failureOf, newBucket, QUICK_RETRY, range } from '../testing/helpers.ts';
import { connect } from './index.ts';
import { ATOMIC_CALLS, BUCKET_CALLS, RAW_CALLS } from './options.ts';

const cluster = await clusterForFile();
const { url, adminUrl } = cluster;
const circlet = connect({ url });
/** What a JavaScript caller can pass. */
const wrong = (value: unknown) => value as never;

it('a call refuses an option that it does not have, names those that it has, and writes nothing', async () => {
  const bucket = circlet.bucket(newBucket());
  expect(await failureOf(bucket.set('k', 1, wrong({ ttl: 1 })))).toMatchObject({
    code: 'invalid_parameter',
    outcome: 'none',
    message: expect.stringMatching(/^set\(\) has no option "ttl"\. It takes ttlSeconds, /),
  });
  for (const call of [
    () => bucket.set('k', 1, wrong('EX')),
    () => bucket.set('k', 1, wrong({ signal: new AbortController() })),
    () => bucket.setMany([['k', 1]], wrong({ ifAbsent: true })),
    () => bucket.setMany(wrong(['k1'])),
    () => bucket.update('k', wrong({ a: 1 })),
    () => circlet.raw.put(bucket.name, 'k', '1', wrong({ contxt: 'c' })),
  ])
    expect(await failureOf(call())).toMatchObject({ code: 'invalid_parameter', outcome: 'none' });
  expect(await bucket.get('k')).toBeUndefined();
});

it('null is an option that was not given', async () => {
  const name = newBucket();
  const none = wrong({
    idempotencyKey: null,
    sequence: null,
    signal: null,
    ttlSeconds: null,
    timeoutMs: null,
  });
  const client = connect(wrong({ url, token: null, retry: null, fetch: null, traceparent: null, r: null }));
  const counters = client.atomic(name, wrong({ format: null, schema: null }));
  expect(await counters.increment('n', 1, none)).toBe(1);
  expect(await counters.increment('n', 1, none)).toBe(2);
  expect(await counters.get('n', wrong(null))).toBe(2);
  const put = wrong({ op: 'put', bucket: name, key: 'k', value: 'v', idempotencyKey: null, context: null });
  await client.raw.batch([put, put]);
  await client.raw.put(name, 'k', 'v', wrong({ context: null, meta: { gone: null, count: 5 } }));
  const { siblings } = await client.raw.get(name, 'k');
  expect(siblings.map(({ meta }) => meta)).toEqual(expect.arrayContaining([{}, { count: '5' }]));
  expect(siblings).toHaveLength(3);
});

it('every option of every call refuses a value of another type, and nothing is sent', async () => {
  const proxy = await proxyTo(url);
  const client = connect({ url: proxy.url });
  for (const [target, calls] of [
    [client.bucket('b'), BUCKET_CALLS],
    [client.atomic('b'), ATOMIC_CALLS],
    [client.raw, RAW_CALLS],
  ] as const)
    for (const [call, [position, names]] of Object.entries(calls))
      for (const name of names)
        for (const value of [new Map(), Number.NaN, Symbol('s'), [{}]]) {
          const args = [...Array(position).fill('k'), { [name]: value }];
          const error = await failureOf((async () => await Reflect.get(target, call)(...args))());
          expect(error.message).toMatch(new RegExp(`^${name} must be .+, not `));
        }
  for (const options of [
    { idempotencyKey: false },
    { ifAbsent: 'false' },
    { meta: { a: {} } },
    { meta: { a: ' b' } },
    { meta: { a: 'b', A: 'c' } },
  ])
    expect(await failureOf(client.raw.put('b', 'k', 'v', wrong(options)))).toMatchObject({
      code: 'invalid_parameter',
      outcome: 'none',
    });
  const put = { op: 'put', bucket: 'b', key: 'k', value: 'v' };
  const results = await client.raw.batch(
    wrong([{ ...put, idempotencyKey: false }, { ...put, ifAbsent: true }, null]),
  );
  expect(results).toMatchObject(range(3).map(() => ({ code: 'invalid_parameter', outcome: 'none' })));
  expect(proxy.seen).toEqual([]);
});

it('an option may be a number where a header takes text, and digits where it takes a number', async () => {
  const counters = circlet.atomic(newBucket());
  const options = wrong({ idempotencyKey: 17, ttlSeconds: '500' });
  expect(await counters.increment('n', 1, options)).toBe(1);
  expect(await counters.increment('n', 1, options)).toBe(1);
  expect((await counters.getEntry('n'))?.ttlSeconds).toBeGreaterThan(400);
});

it('a raw put stores the bytes as they were at the call', async () => {
  const [name, bytes] = [newBucket(), Uint8Array.of(1)];
  const put = circlet.raw.put(name, 'k', bytes);
  bytes[0] = 2;
  await put;
  expect((await circlet.raw.get(name, 'k')).siblings[0]?.value).toEqual(Uint8Array.of(1));
});

it('keys, bucket and connect refuse options that they do not have', () => {
  expect(() => circlet.bucket('b').keys(wrong('prefix'))).toThrow('must be an object');
  expect(() => circlet.bucket('b').keys(wrong({ prefx: 'a' }))).toThrow('no option "prefx"');
  expect(() => circlet.bucket('b', wrong({ reconcile: 'lww' }))).toThrow('no option "reconcile"');
  expect(() => connect(wrong({ url, tokn: 't' }))).toThrow('no option "tokn"');
  expect(() => connect(wrong({ url, retry: 3 }))).toThrow('options of retry');
});

it('the error for an update that returns nothing advises returning the value', async () => {
  const updating = circlet.bucket(newBucket()).update('k', () => undefined);
  expect((await failureOf(updating)).message).toContain('Return the new value');
});

it.each([
  ['ends in /v1', `${url}/v1`],
  ['is that of the admin listener', adminUrl],
])('a URL that %s is an error, not a missing key', async (_, wrongUrl) => {
  const name = newBucket();
  await circlet.bucket(name).set('k', 1);
  const bucket = connect({ url: wrongUrl }).bucket(name);
  for (const call of [() => bucket.get('k'), () => bucket.delete('k')])
    expect((await failureOf(call())).message).toContain('Check that the URL');
});

it("a coordinator's error is reported even if the last URL that was tried is dead", async () => {
  const proxy = await proxyTo(url);
  proxy.fault = () => respond(503, { code: 'quorum_unavailable' });
  const client = connect({ url: [proxy.url, await deadUrl()], retry: { ...QUICK_RETRY, attempts: 2 } });
  expect((await failureOf(client.raw.get('b', 'k'))).code).toBe('quorum_unavailable');
});

it('an error after a lost response does not advise sending the write again', async () => {
  const proxy = await proxyTo(url);
  let puts = 0;
  proxy.fault = async ({ method }) => {
    if (method !== 'PUT') return undefined;
    puts++;
    if (puts === 1) return loseResponse;
    await Promise.all([cluster.stopReplica('storage-0'), cluster.stopReplica('storage-1')]);
    return undefined;
  };
  const retry = { ...QUICK_RETRY, attempts: 2 };
  const error = await failureOf(connect({ url: proxy.url, retry }).bucket('b').set('k', 1));
  expect(error).toMatchObject({ code: 'quorum_unavailable', outcome: 'unknown' });
  expect(error.message).toContain('may have been applied');
  expect(error.stack).not.toContain('send it again');
});

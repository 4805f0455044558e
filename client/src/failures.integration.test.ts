import { inspect } from 'node:util';
import {
  afterForwarding,
  cutResponse,
  deadUrl,
  edit,
  loseResponse,
  respond,
  silence,
} from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { all, failureOf, newBucket, QUICK_RETRY, textOf } from '../testing/helpers.ts';
import { type BatchError, type ConnectOptions, connect, type RawClient } from './index.ts';

const [cluster, ofFive] = await Promise.all([clusterForFile(), clusterForFile({ replicaCount: 5 })]);
const direct = connect({ url: cluster.url });

async function valuesOf(bucket: string, key: string): Promise<string[]> {
  return (await direct.raw.get(bucket, key)).siblings.map(({ value }) => textOf(value));
}

describe.each([
  ['node:http', undefined],
  ['fetch', fetch],
])('failures over %s', (_name, fetch) => {
  async function setUp(options?: Partial<ConnectOptions>) {
    const proxy = await proxyTo(cluster.url);
    const client = connect({ url: proxy.url, fetch, retry: QUICK_RETRY, ...options });
    const name = newBucket();
    const count = (method: string) => proxy.sent(method).length;
    return { proxy, raw: client.raw, name, numbers: client.bucket<number>(name), count };
  }

  it('an update whose responses are lost is applied once', async () => {
    const { proxy, name, numbers, count } = await setUp();
    proxy.failNext('PUT', loseResponse, respond(502), loseResponse);
    expect(await numbers.update('k', (n = 0) => n + 1)).toBe(1);
    expect(count('PUT')).toBe(4);
    expect(await valuesOf(name, 'k')).toEqual(['1']);
  });

  it('a retry does not bring back a value that another client replaced in between', async () => {
    const { proxy, name, numbers, count } = await setUp();
    proxy.fault = async ({ method }) => {
      if (method !== 'PUT') return undefined;
      if (count('PUT') === 1) return loseResponse;
      await direct.bucket(name).set('k', 2);
      return undefined;
    };
    await numbers.set('k', 1);
    expect(await valuesOf(name, 'k')).toEqual(['2']);
  });

  it('a batch whose response is lost is applied once', async () => {
    const { proxy, raw, name, count } = await setUp();
    proxy.failNext('POST', loseResponse);
    await raw.batch(['a', 'b'].map((key) => ({ op: 'put', bucket: name, key, value: key })));
    expect(count('POST')).toBe(2);
    expect(await valuesOf(name, 'a')).toEqual(['a']);
    expect(await valuesOf(name, 'b')).toEqual(['b']);
  });

  it('the retry of a put with replace says that it is one, also in a batch', async () => {
    const { proxy, raw, name } = await setUp();
    const timedOut = { status: 504, problem: { code: 'timeout', outcome: 'unknown' } };
    const failsInside = edit(() => ({ results: [timedOut] }));
    proxy.next(loseResponse, undefined, loseResponse, undefined, failsInside);
    await raw.put(name, 'k', '1', { replace: true });
    for (const value of ['2', '3'])
      await raw.batch([{ op: 'put', bucket: name, key: 'k', value, replace: true }]);
    const marked = proxy.seen.map(({ headers }) => headers['circlet-retry'] === 'true');
    expect(marked).toEqual([false, true, false, true, false, true]);
    expect(await valuesOf(name, 'k')).toEqual(['3']);
  });

  it('a conditional put whose response is lost succeeds on its retry', async () => {
    const { proxy, raw, name } = await setUp();
    const { context, etag } = await raw.put(name, 'k', 'old');
    proxy.failNext('PUT', loseResponse);
    await raw.put(name, 'k', 'mine', { context, ifMatch: etag });
    expect(await valuesOf(name, 'k')).toEqual(['mine']);
  });

  it('a response that is cut short is not taken for the value', async () => {
    const { proxy, numbers } = await setUp();
    await numbers.set('k', 123);
    proxy.failNext('GET', cutResponse);
    expect(await numbers.get('k')).toBe(123);
  });

  it('a delete without a context spares a value that is written after its response was lost', async () => {
    const { proxy, raw, name, count } = await setUp();
    await raw.put(name, 'k', 'old');
    proxy.fault = async ({ method }) => {
      if (method !== 'DELETE') return undefined;
      if (count('DELETE') === 3) await direct.bucket(name, { format: 'text' }).set('k', 'newer');
      return [respond(429), loseResponse][count('DELETE') - 1];
    };
    expect(await raw.delete(name, 'k')).toMatchObject({ existed: true });
    expect(count('DELETE')).toBe(3);
    expect(await valuesOf(name, 'k')).toEqual(['newer']);
  });

  it.each([
    ['a delete', false, (raw, bucket) => raw.delete(bucket, 'k')],
    ['an atomic delete', true, (raw, bucket) => raw.delete(bucket, 'k', { atomic: true })],
    ['a batch', false, async (raw, bucket) => (await raw.batch([{ op: 'delete', bucket, key: 'k' }]))[0]],
  ] satisfies [string, boolean, (raw: RawClient, bucket: string) => unknown][])(
    "a proxy's repeat of %s spares a newer value, also with retries off",
    async (_call, atomic, remove) => {
      const { proxy, raw, name } = await setUp({ retry: false });
      const keys = atomic ? direct.atomic(name) : direct.bucket(name);
      await keys.set('k', 'old');
      proxy.fault = ({ method, body }) =>
        method === 'DELETE' || body.includes('"op":"delete"')
          ? afterForwarding((forward) => keys.set('k', 'newer').then(forward))
          : undefined;
      expect(await remove(raw, name)).toMatchObject({ existed: true });
      expect(await keys.get('k')).toBe('newer');
    },
  );

  it('a token that may only write can still delete', async () => {
    const { proxy, raw, name } = await setUp();
    await raw.put(name, 'k', 'v');
    proxy.failNext('GET', respond(403, { code: 'forbidden' }));
    await raw.delete(name, 'k');
    expect(await valuesOf(name, 'k')).toEqual([]);
  });

  it('the outcome stays unknown when a later attempt is refused', async () => {
    const { proxy, raw, name, numbers } = await setUp();
    proxy.failNext('PUT', loseResponse, respond(401));
    expect(await failureOf(numbers.set('k', 1))).toMatchObject({ status: 401, outcome: 'unknown' });
    proxy.failNext('PUT', respond(401));
    expect(await failureOf(numbers.set('k', 2))).toMatchObject({ status: 401, outcome: 'none' });
    proxy.failNext('POST', loseResponse);
    const refused = await raw.batch([
      { op: 'put', bucket: name, key: 'a', value: '', context: 'forged' },
      { op: 'get', bucket: name, key: 'b', context: 'forged' },
    ]);
    expect(refused).toMatchObject([
      { status: 400, outcome: 'unknown' },
      { status: 400, outcome: undefined },
    ]);
  });

  it('a set whose read fails has the outcome none, after six attempts', async () => {
    const { proxy, numbers } = await setUp();
    proxy.fault = () => respond(503);
    expect(await failureOf(numbers.set('k', 1))).toMatchObject({
      code: 'http_503',
      message: expect.stringContaining(`A proxy or another server responded at ${proxy.url}`),
      outcome: 'none',
      retryable: true,
    });
    expect(proxy.seen.map(({ method }) => method)).toEqual(Array(6).fill('GET'));
  });

  it('calls fail over from a dead coordinator, also with retries off', async () => {
    const client = connect({ url: [await deadUrl(), cluster.url], fetch, retry: false });
    const name = newBucket();
    for (const key of ['a', 'b', 'c']) await client.raw.put(name, key, key);
    expect(await all(client.bucket(name).keys())).toEqual(['a', 'b', 'c']);
  });

  it('calls avoid a coordinator that has just failed', async () => {
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    const broken = await proxyTo(cluster.url);
    broken.fault = () => loseResponse;
    const { raw } = connect({ url: [broken.url, cluster.url], fetch });
    for (let i = 0; i < 6; i++) await raw.cluster();
    expect(broken.seen).toHaveLength(1);
    vi.setSystemTime(Date.now() + 1_000);
    for (let i = 0; i < 6; i++) await raw.cluster();
    expect(broken.seen).toHaveLength(2);
  });

  it('with numberWrites: false, a put has no idempotency key and does not fail over once it was sent', async () => {
    const proxy = await proxyTo(cluster.url);
    proxy.failNext('PUT', loseResponse);
    const name = newBucket();
    const { raw } = connect({ url: [proxy.url, cluster.url], fetch, numberWrites: false });
    expect(await failureOf(raw.put(name, 'k', 'v'))).toMatchObject({
      code: 'no_response',
      outcome: 'unknown',
    });
    expect(proxy.seen[0]?.headers).not.toHaveProperty('idempotency-key');
    expect(await valuesOf(name, 'k')).toEqual(['v']);
  });

  it('when no coordinator is reachable, the error names each URL but not the key, the value or the token', async () => {
    const url = [await deadUrl(), await deadUrl()];
    const { raw } = connect({ url, fetch, token: 'private-token', retry: QUICK_RETRY });
    const error = await failureOf(raw.put('b', 'private-key', 'private-value'));
    expect(error).toMatchObject({ code: 'unreachable', outcome: 'none' });
    expect(error.message).toBe(url.map((each) => `${each}: connection refused`).join('; '));
    expect(inspect(error)).not.toContain('private-');
  });

  it('an abort during a write has the outcome unknown, and one before it has none', async () => {
    const { proxy, numbers, count } = await setUp();
    const controller = new AbortController();
    const { signal } = controller;
    proxy.failNext('PUT', afterForwarding(silence));
    const during = failureOf(numbers.set('k', 1, { signal, timeoutMs: 60_000 }));
    await expect.poll(() => count('PUT'), { timeout: 10_000 }).toBe(1);
    controller.abort('my reason');
    expect(await during).toMatchObject({ code: 'aborted', outcome: 'unknown', cause: 'my reason' });
    expect(await failureOf(numbers.set('k', 2, { signal }))).toMatchObject({
      code: 'aborted',
      outcome: 'none',
    });
    expect(count('PUT')).toBe(1);
  });

  it("another server's 200, 204, 404 and redirect are not taken for results", async () => {
    const { proxy, raw, name, numbers } = await setUp();
    const elsewhere = await proxyTo(cluster.url);
    proxy.failNext('GET', respond(200, '1'), respond(404), respond(200, { keys: [] }));
    expect((await failureOf(numbers.get('k'))).code).toBe('unexpected_response');
    expect((await failureOf(numbers.get('k'))).code).toBe('http_404');
    expect((await failureOf(numbers.keys().next())).message).toContain('body.complete is not a boolean');
    for (const fault of [respond(204), respond(307, '', { location: elsewhere.url })]) {
      proxy.failNext('PUT', fault);
      expect(await failureOf(raw.put(name, 'k', 'v'))).toMatchObject({
        code: 'unexpected_response',
        outcome: 'unknown',
      });
    }
    expect(elsewhere.seen).toEqual([]);
  });

  it.each([
    ['a gateway', { code: 'not_found', message: 'no upstream' }],
    ['a release without atomic keys', { code: 'not_found', detail: 'There is nothing at this path.' }],
  ])('the 404 of %s is not taken for a missing key', async (_source, problem) => {
    const { proxy, raw, name } = await setUp();
    proxy.fault = () => respond(404, problem, { 'circlet-trace-id': 't' });
    for (const atomic of [true, false])
      expect((await failureOf(raw.get(name, 'k', { atomic }))).message).toContain('no such route');
  });

  it('a token function runs for each attempt, and traceparent reaches the cluster', async () => {
    let calls = 0;
    const [ambient, own] = ['a', 'b'].map((digit) => `00-${digit.repeat(32)}-${digit.repeat(16)}-01`);
    const { proxy, raw, name } = await setUp({
      token: async () => `token-${++calls}`,
      traceparent: () => ambient,
    });
    proxy.failNext('GET', respond(503));
    expect((await raw.get(name, 'k')).traceId).toBe('a'.repeat(32));
    expect(proxy.seen.map(({ headers }) => headers.authorization)).toEqual([
      'Bearer token-1',
      'Bearer token-2',
    ]);
    expect((await failureOf(raw.get(name, 'k', { r: 9, traceparent: own }))).traceId).toBe('b'.repeat(32));
  });
});

describe('over a fetch that sends each write twice', () => {
  /** `between` runs after the first request, and can replace the response to the second. */
  function resending(between: () => Promise<Response | void> = async () => undefined) {
    const twice = async (url: string, init: RequestInit) => {
      const isRead =
        init.method === 'GET' ||
        textOf((init.body as Uint8Array | null) ?? new Uint8Array()).includes('"op":"get"');
      if (isRead) return await fetch(url, init);
      await (await fetch(url, init)).arrayBuffer();
      return (await between()) ?? (await fetch(url, init));
    };
    return connect({ url: cluster.url, retry: false, fetch: twice });
  }

  it('a delete reads strictly, and fails if a proxy has removed the context', async () => {
    const proxy = await proxyTo(cluster.url);
    proxy.failNext('GET', respond(200, 'v', { 'circlet-trace-id': 't' }));
    expect(await failureOf(connect({ url: proxy.url, fetch }).raw.delete('b', 'k'))).toMatchObject({
      code: 'unexpected_response',
      outcome: 'none',
    });
    expect(proxy.seen[0]?.query.get('sloppy')).toBe('false');
  });

  it('a delete without a context of a key that was never written has its usual result', async () => {
    const [{ raw }, bucket] = [resending(), newBucket()];
    expect(await raw.delete(bucket, 'k')).toMatchObject({ context: undefined });
    expect(await raw.batch([{ op: 'delete', bucket, key: 'k' }])).toMatchObject([{ siblings: [] }]);
  });

  it.each([
    [
      'refused by a busy coordinator',
      async () => Response.json({ code: 'overloaded', outcome: 'none' }, { status: 429 }),
    ],
    [
      'refused a connection',
      () => Promise.reject(new TypeError('failed', { cause: { code: 'ECONNREFUSED' } })),
    ],
  ])('a write whose repeat is %s has an unknown outcome', async (_how, second) => {
    const counters = resending(second).atomic(newBucket());
    await counters.get('k');
    expect((await failureOf(counters.increment('k'))).outcome).toBe('unknown');
    expect(await counters.get('k')).toBe(1);
  });
});

describe('waiting between attempts', () => {
  /** A client whose first requests get a 429. It runs on virtual time, and records when it sends. */
  function overloaded(times: number, headers: Record<string, string> = {}) {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'], now: 0 });
    onTestFinished(() => void vi.useRealTimers());
    const sentAt: number[] = [];
    const send = async () => {
      const status = sentAt.push(Date.now()) <= times ? 429 : 200;
      return { status, headers, body: new Uint8Array() };
    };
    return { sentAt, raw: connect({ url: cluster.url, transport: { send } }).raw };
  }

  it('the waits between attempts double each time, with jitter', async () => {
    const { sentAt, raw } = overloaded(Number.POSITIVE_INFINITY);
    const first = failureOf(raw.request({ path: '/' }));
    await vi.runAllTimersAsync();
    const second = failureOf(raw.request({ path: '/' }));
    await vi.runAllTimersAsync();
    await Promise.all([first, second]);
    const waits = sentAt.slice(1).map((at, i) => at - (sentAt[i] ?? 0));
    for (const [i, ceiling] of [100, 200, 400, 800, 1600].entries()) {
      expect(waits[i]).toBeGreaterThanOrEqual(ceiling / 2);
      expect(waits[i]).toBeLessThanOrEqual(ceiling);
    }
    expect(waits.slice(0, 5)).not.toEqual(waits.slice(6));
  });

  it.each(['7', new Date(7_000).toUTCString()])('a retry waits for Retry-After: %s', async (header) => {
    const { sentAt, raw } = overloaded(1, { 'retry-after': header });
    const call = raw.request({ path: '/' });
    await vi.runAllTimersAsync();
    await call;
    expect(sentAt[1]).toBeGreaterThanOrEqual(7_000);
  });

  it('a call fails without waiting when Retry-After is over 30 seconds', async () => {
    const { raw } = overloaded(1, { 'retry-after': '31' });
    expect(await failureOf(raw.request({ path: '/' }))).toMatchObject({ status: 429, retryAfterMs: 31_000 });
  });

  it('an abort ends the wait between attempts and clears its timer', async () => {
    const { raw } = overloaded(1, { 'retry-after': '20' });
    const controller = new AbortController();
    const call = failureOf(raw.request({ method: 'POST', path: '/', signal: controller.signal }));
    await vi.advanceTimersByTimeAsync(1_000);
    controller.abort();
    expect(await call).toMatchObject({ code: 'aborted', outcome: 'none' });
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe('when replicas are down', () => {
  it('a client goes on working when a new cluster takes the place of the old one', async () => {
    const proxy = await proxyTo(cluster.url);
    const numbers = connect({ url: proxy.url }).bucket<number>(newBucket());
    await numbers.setMany([
      ['a', 1],
      ['b', 1],
    ]);
    proxy.target = ofFive.url;
    expect(await numbers.get('a')).toBeUndefined();
    await numbers.setMany([['b', 2]]);
    expect(await numbers.get('b')).toBe(2);
  });

  it('a batch retries only the operations that failed, until the replica is back', async () => {
    const proxy = await proxyTo(cluster.url);
    await cluster.stopReplica('storage-0');
    proxy.fault = async () => void (proxy.seen.length === 2 && (await cluster.startReplica('storage-0')));
    const results = await connect({ url: proxy.url, w: 'all' }).raw.batch([
      { op: 'get', bucket: 'b', key: 'read' },
      { op: 'put', bucket: 'b', key: 'written', value: 'v' },
    ]);
    expect(results).toMatchObject([{ siblings: [] }, { context: expect.any(String) }]);
    expect(proxy.calls()[1]?.[1]).toMatchObject({ operations: [{ key: 'written' }] });
  });

  it('set and setMany write new keys while two of their three owners are down, but delete and an update without a merge do not guess', async () => {
    const client = connect({ url: ofFive.url, retry: QUICK_RETRY });
    const down = ['storage-0', 'storage-1'];
    const keys: string[] = [];
    for (let i = 0; keys.length < 3; i++) {
      const owners = (await client.raw.locate('b', `k${i}`)).preferenceList.slice(0, 3);
      if (down.every((name) => owners.some(({ node }) => node === name))) keys.push(`k${i}`);
    }
    const [one, many, untouched] = keys as [string, string, string];
    await Promise.all(down.map((name) => ofFive.stopReplica(name)));
    const numbers = client.bucket<number>('b');
    await numbers.set(one, 1);
    await numbers.set(one, 2);
    await numbers.setMany([[many, 3]]);
    expect(await numbers.get(one)).toBe(2);
    expect(await numbers.get(many)).toBe(3);
    for (const refused of [
      () => numbers.update(untouched, (n = 0) => n + 1),
      () => numbers.delete(untouched),
      () => numbers.set(untouched, 1, { r: 2 }),
    ])
      expect((await failureOf(refused())).code).toBe('quorum_unavailable');
  });

  it.each([2, 3])(
    'update with a merge writes a new key while %i of its three owners are down',
    async (count) => {
      const client = connect({ url: ofFive.url, retry: { attempts: 2, ...QUICK_RETRY } });
      const carts = client.bucket<string[]>(newBucket(), { merge: (lists) => lists.flat() });
      const owners = (await client.raw.locate(carts.name, 'k')).preferenceList.slice(0, count);
      await Promise.all(owners.map(({ node }) => ofFive.stopReplica(node)));
      expect((await failureOf(carts.update('k', () => [], { r: 2 }))).code).toBe('quorum_unavailable');
      for (const item of ['bike', 'kite']) await carts.update('k', (list = []) => [...list, item]);
      expect((await carts.get('k'))?.toSorted()).toEqual(['bike', 'kite']);
    },
  );

  it('set and setMany replace a value although no replica has the last write of their client, as after a restore', async () => {
    const numbers = connect({ url: cluster.url, r: 1, w: 1, retry: false }).bucket<number>(newBucket());
    for (const key of 'ab') await numbers.set(key, 1, { w: 'all' });
    await cluster.stopReplica('storage-0');
    for (const key of 'ab') await numbers.set(key, 2);
    await Promise.all([cluster.stopReplica('storage-1'), cluster.stopReplica('storage-2')]);
    await cluster.startReplica('storage-0');
    await numbers.set('a', 3);
    await numbers.setMany([['b', 3]]);
    expect(await numbers.get('a')).toBe(3);
    expect(await numbers.get('b')).toBe(3);
  });

  it('a client does not read a value older than its own write from a replica that missed it', async () => {
    const options = { url: cluster.url, r: 1, retry: false } as const;
    const numbers = connect(options).bucket<number>('stale');
    await numbers.set('k', 1, { w: 'all' });
    await cluster.stopReplica('storage-0');
    await numbers.set('k', 2);
    await Promise.all([cluster.stopReplica('storage-1'), cluster.stopReplica('storage-2')]);
    await cluster.startReplica('storage-0');
    expect(await connect(options).bucket('stale').get('k')).toBe(1);
    expect((await failureOf(numbers.get('k'))).code).toBe('stale_replicas');
  });

  it('all calls work with one replica down; with two down, only a handle with a merge still reads', async () => {
    const numbers = connect({ url: cluster.url, retry: { attempts: 2, ...QUICK_RETRY } }).bucket<number>(
      'numbers',
    );
    await cluster.stopReplica('storage-0');
    await numbers.set('k', 1);
    await numbers.update('k', (n = 0) => n + 1);
    expect(await all(numbers.keys())).toEqual(['k']);

    await cluster.stopReplica('storage-1');
    expect((await failureOf(numbers.get('k'))).problem).toMatchObject({ ownersDown: true, got: 1 });
    const merging = connect({ url: cluster.url }).bucket<number>('numbers', {
      merge: (values) => Math.max(...values),
    });
    expect(await merging.get('k')).toBe(2);
    expect((await failureOf(merging.get('new'))).code).toBe('quorum_unavailable');
    const refused = {
      code: 'quorum_unavailable',
      outcome: 'none',
      status: 503,
      problem: { need: 2, got: 1 },
    };
    expect(await failureOf(numbers.set('k', 3))).toMatchObject(refused);
    const many = (await failureOf(
      numbers.setMany([
        ['k', 3],
        ['new', 3],
      ]),
    )) as BatchError;
    expect(many.outcome).toBe('none');
    expect([...many.errors.values()]).toMatchObject([refused, refused]);
    expect((await failureOf(numbers.keys().next())).code).toBe('incomplete_listing');
    expect(await all(numbers.keys({ r: 1 }))).toEqual(['k']);
    await numbers.set('new', 4, { r: 1, w: 1 });
    expect(await numbers.get('new', { r: 1 })).toBe(4);
  });
});

import { AsyncLocalStorage } from 'node:async_hooks';
import { mock } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { failureOf, range, textOf } from '../../testing/helpers.ts';
import { clientOf } from '../connect.ts';
import {
  type Circlet,
  type ConnectOptions,
  connect,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from '../index.ts';

/** Which requests a client with `autoBatch` sends. The coordinator is scripted, and time is virtual. */

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'], now: 0 });
  return () => void vi.useRealTimers();
});

const URL = 'http://coordinator.invalid';
const HEADERS = { 'circlet-trace-id': 't', 'circlet-context': 'c', 'circlet-revision': '1', etag: '"1"' };
const RESULT = { context: 'c', revision: '1', etag: '"1"' };

type Script = (request: TransportRequest) => TransportResponse | Promise<TransportResponse>;

function reply(status: number, body: unknown, headers: Record<string, string> = {}): TransportResponse {
  return { status, headers: { ...HEADERS, ...headers }, body: Buffer.from(JSON.stringify(body)) };
}

const isBatch = ({ path }: TransportRequest): boolean => path.startsWith('/v1/batch');

const operationsOf = ({ body }: TransportRequest): { op: string; key: string }[] =>
  JSON.parse(textOf(body as Uint8Array)).operations;

/** Every key has the value 1. */
const healthy: Script = (request) => {
  if (!isBatch(request)) return reply(['GET', 'PATCH'].includes(request.method) ? 200 : 204, 1);
  const results = operationsOf(request).map(({ op }) =>
    op === 'get' ? { ...RESULT, status: 200, valueBase64: btoa('1') } : { ...RESULT, status: 204 },
  );
  return reply(200, { results });
};

/** Responds to batches with the script, and to other requests as a healthy coordinator. */
const forBatches =
  (script: Script): Script =>
  (request) =>
    (isBatch(request) ? script : healthy)(request);

/** Fails each operation of a batch with this problem. */
const failingEach = (status: number, problem: object, headers?: Record<string, string>): Script =>
  forBatches((request) =>
    reply(200, { results: operationsOf(request).map(() => ({ status, problem })) }, headers),
  );

/** Holds the responses until `open` is called. */
function gate(): { readonly script: Script; readonly open: () => void } {
  const { promise, resolve } = Promise.withResolvers<void>();
  return { script: (request) => promise.then(() => healthy(request)), open: resolve };
}

function setUp(script = healthy, options?: Partial<ConnectOptions>) {
  const sent: TransportRequest[] = [];
  const send = async (request: TransportRequest): Promise<TransportResponse> => {
    sent.push(request);
    return await script(request);
  };
  const client = clientOf({ url: URL, transport: { send }, autoBatch: true, ...options });
  const warn = vi.spyOn(console, 'warn').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  /** The keys of each batch, and the method and key of each other request. */
  const requests = () =>
    sent.map((request) =>
      isBatch(request)
        ? operationsOf(request).map(({ key }) => key)
        : `${request.method} ${/[^/?]+(?=\?|$)/.exec(request.path)?.[0]}`,
    );
  return { client, raw: client.raw, keys: client.atomic<number>('b'), sent, requests, warn };
}

describe('what shares a batch', () => {
  it('without the option, each call is a request', async () => {
    const { keys, requests } = setUp(healthy, { autoBatch: undefined });
    await Promise.all([keys.get('a'), keys.get('b')]);
    expect(requests()).toEqual(['GET a', 'GET b']);
  });

  it('a lone call is sent as its own request, before the event loop advances', async () => {
    const { keys, requests } = setUp();
    const seenNext = setImmediate().then(requests);
    await keys.get('a');
    await keys.set('a', 1);
    expect(await seenNext).toEqual(['GET a', 'PUT a']);
  });

  it('reads and writes of both kinds of key share a batch', async () => {
    const { client, keys, requests } = setUp();
    await Promise.all([
      keys.get('a'),
      keys.set('b', 1),
      keys.delete('c'),
      keys.touch('d', { ttlSeconds: 5 }),
      client.bucket('b').get('a'),
    ]);
    expect(requests().map((batch) => [batch].flat().toSorted())).toEqual([['a', 'a', 'b', 'c', 'd']]);
  });

  it('the calls of several events in one turn share a batch while the client is busy', async () => {
    const { script, open } = gate();
    const { keys, requests } = setUp(script);
    const calls = ['a', 'b', 'c'].map((key) => setImmediate().then(() => keys.get(key)));
    await setImmediate().then(() => setImmediate());
    open();
    await Promise.all(calls);
    expect(requests()).toEqual(['GET a', ['b', 'c']]);
  });

  it('a batch has at most 64 calls, and batches rotate over the URLs', async () => {
    const { keys, sent } = setUp(healthy, { url: ['http://a.invalid', 'http://b.invalid'] });
    await Promise.all(range(130).map((i) => keys.get(`k${i}`)));
    expect(sent.map((request) => [request.base, operationsOf(request).length])).toEqual([
      ['http://a.invalid', 64],
      ['http://b.invalid', 64],
      ['http://a.invalid', 2],
    ]);
  });

  it('a burst keeps at most eight calls in flight for each connection', async () => {
    const { script, open } = gate();
    const { keys, requests } = setUp(script);
    const calls = Promise.all(range(2_000).map((i) => keys.get(`k${i}`)));
    await setImmediate();
    expect(requests().flat()).toHaveLength(512);
    open();
    expect(await calls).toHaveLength(2_000);
    expect(requests().flat()).toEqual(range(2_000).map((i) => `k${i}`));
  });

  it('a lock is renewed while batches take all connections', async () => {
    const { script, open } = gate();
    const grant = reply(200, { lease: 'l', token: '1', waitedMs: 0 });
    const { keys, requests } = setUp((request) => (isBatch(request) ? script(request) : grant));
    const lock = await keys.lock('lock', { ttlSeconds: 1 });
    const calls = Promise.all(range(1_000).map((i) => keys.get(`k${i}`)));
    await vi.advanceTimersByTimeAsync(3_000);
    expect(requests()).toContain('PUT lock');
    expect(lock.signal.aborted).toBe(false);
    open();
    await calls;
  });

  it('two calls on one key go in different batches, in their order', async () => {
    const { raw, sent } = setUp();
    await Promise.all(['a', 'b'].flatMap((key) => [raw.put('b', key, '1'), raw.put('b', key, '2')]));
    expect(sent.map(operationsOf)).toMatchObject(
      ['1', '2'].map((value) => ['a', 'b'].map((key) => ({ key, valueBase64: btoa(value) }))),
    );
  });

  it('calls with other quorums, timeouts or trace contexts get batches of their own', async () => {
    const { raw, sent } = setUp();
    const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
    const variants = [{}, { r: 1 }, { timeoutMs: 900 }, { traceparent }];
    await Promise.all(range(8).map((i) => raw.get('b', `k${i}`, variants[i % 4])));
    expect(sent.map(({ path, headers }) => [path, headers['traceparent']])).toEqual([
      ['/v1/batch', undefined],
      ['/v1/batch?r=1', undefined],
      ['/v1/batch?timeout=900', undefined],
      ['/v1/batch', traceparent],
    ]);
  });

  it('each call is sent with the token that it got', async () => {
    let tokens = 0;
    const { keys, sent, requests } = setUp(healthy, { token: () => `t${tokens++ % 2}` });
    await Promise.all(['a', 'b', 'c', 'd'].map((key) => keys.get(key)));
    expect(requests()).toEqual([
      ['a', 'c'],
      ['b', 'd'],
    ]);
    expect(sent.map(({ headers }) => headers['authorization'])).toEqual(['Bearer t0', 'Bearer t1']);
  });

  const manyNames = Object.fromEntries(range(65).map((i) => [`n${i}`, 'v']));
  it.each<[string, (client: Circlet, key: string) => Promise<unknown>]>([
    ['an increment', (client, key) => client.atomic('b').increment(key)],
    ['has', (client, key) => client.bucket('b').has(key)],
    ['a lock', (client, key) => client.atomic('b').lock(key, { waitMs: 0 })],
    ['raw.request', ({ raw }, key) => raw.request({ path: `/v1/kv/b/${key}` })],
    ['explain', ({ raw }, key) => raw.get('b', key, { explain: true })],
    ['a very short timeout', ({ raw }, key) => raw.get('b', key, { timeoutMs: 10 })],
    ['a quorum for an atomic key', ({ raw }, key) => raw.get('b', key, { atomic: true, r: 1 })],
    ['a large value', ({ raw }, key) => raw.put('b', key, new Uint8Array(8_193))],
    [
      'a condition on an ordinary key',
      ({ raw }, key) => raw.put('b', key, '', { context: 'c', ifMatch: '*' }),
    ],
    [
      'a revision as the condition',
      ({ raw }, key) => raw.put('b', key, '', { atomic: true, ifRevision: 1n }),
    ],
    ['a delete at a revision', ({ raw }, key) => raw.delete('b', key, { atomic: true, ifRevision: 1n })],
    ['a TTL out of range', ({ raw }, key) => raw.put('b', key, '', { ttlSeconds: 1e12 })],
    [
      'a sequence out of range',
      ({ raw }, key) => raw.put('b', key, '', { idempotencyKey: 'i', sequence: 1e16 }),
    ],
    ['metadata beyond ASCII', ({ raw }, key) => raw.put('b', key, '', { meta: { city: 'Zürich' } })],
    ['a name that nginx drops', ({ raw }, key) => raw.put('b', key, '', { meta: { a_b: 'v' } })],
    ['very many names', ({ raw }, key) => raw.put('b', key, '', { meta: manyNames })],
  ])('a call goes alone with %s', async (_name, call) => {
    const { client, sent } = setUp(() => reply(403, { code: 'forbidden' }));
    await Promise.all(['a', 'b'].map((key) => failureOf(call(client, key))));
    expect(sent.length).toBeGreaterThanOrEqual(2);
    expect(sent.filter(isBatch)).toEqual([]);
  });
});

describe("the callers' async contexts", () => {
  const user = new AsyncLocalStorage<string>();

  it.each([
    ['has a token of its own', healthy, { token: () => user.getStore() }],
    ['goes alone after its batch was refused', forBatches(() => reply(404, '')), {}],
  ])('a call that %s is sent in its own', async (_name, script, options) => {
    const senders: unknown[] = [];
    const { keys } = setUp((request) => {
      if (!isBatch(request)) senders.push(user.getStore());
      return script(request);
    }, options);
    const users = ['ada', 'bob', 'cyd'];
    await Promise.all(users.map((name) => user.run(name, () => keys.get(name))));
    expect(senders).toEqual(users);
  });

  it('a custom fetch or transport, which could read them, is refused', () => {
    const senders: Partial<ConnectOptions>[] = [
      { fetch: (url, init) => fetch(url, init) },
      { transport: { send: async (request) => await healthy(request) } },
    ];
    for (const own of senders)
      expect(() => connect({ url: URL, autoBatch: true, ...own })).toThrow('autoBatch cannot be combined');
    expect(connect({ url: URL, autoBatch: true, fetch })).toHaveProperty('atomic');
  });
});

it("node:test's mock timers hang no call", async () => {
  const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const { keys } = setUp(async (request) => {
    if (request.path.includes('/first')) await (first.resolve(), second.promise);
    return await healthy(request);
  });
  mock.timers.enable({ apis: ['setImmediate'] });
  onTestFinished(() => mock.timers.reset());
  const inFlight = keys.get('first');
  await first.promise;
  expect(await keys.get('second')).toBe(1);
  second.resolve();
  await inFlight;
});

describe('signals', () => {
  it('a call that is aborted while its batch waits for a connection is not sent', async () => {
    const { script, open } = gate();
    const { keys, requests } = setUp(script, { maxConnections: 1 });
    const first = keys.get('first');
    await setImmediate();
    const controller = new AbortController();
    const aborted = failureOf(keys.set('a', 1, { signal: controller.signal }));
    const others = Promise.all([keys.set('b', 1), keys.set('c', 1)]);
    await setImmediate().then(() => setImmediate());
    controller.abort();
    expect(await aborted).toMatchObject({ code: 'aborted', outcome: 'none' });
    open();
    await Promise.all([first, others]);
    expect(requests()).toEqual(['GET first', ['b', 'c']]);
  });

  it('a call that is aborted in flight ends at once with an unknown outcome, and spares the others', async () => {
    const { script, open } = gate();
    const { keys, sent } = setUp(script);
    const controller = new AbortController();
    const aborted = failureOf(keys.set('a', 1, { signal: controller.signal }));
    const other = keys.set('b', 1);
    await setImmediate();
    controller.abort();
    expect(await aborted).toMatchObject({ code: 'aborted', outcome: 'unknown' });
    expect(sent.map(({ signal }) => signal?.aborted)).toEqual([false]);
    open();
    expect(await other).toEqual({ etag: '"1"', revision: 1n });
  });

  it('each call keeps its deadline, and the request ends with the last', async () => {
    const { keys, sent } = setUp(gate().script);
    const calls = [100, 200].map((deadlineMs) =>
      failureOf(keys.get(`k${deadlineMs}`, { deadlineMs })).then(({ code }) => [code, Date.now()]),
    );
    await vi.advanceTimersByTimeAsync(200);
    expect(await Promise.all(calls)).toEqual([
      ['deadline_exceeded', 100],
      ['deadline_exceeded', 200],
    ]);
    expect(sent.map(({ signal }) => signal?.aborted)).toEqual([true]);
  });
});

describe('failures', () => {
  const failing = (sent: boolean): Script =>
    forBatches(() => {
      throw new TransportError('broken', sent);
    });

  it.each([
    ['is lost', failing(true), 'no_response', 'unknown'],
    ['reaches nobody', failing(false), 'unreachable', 'none'],
    ["gets a proxy's 502", forBatches(() => reply(502, '')), 'http_502', 'unknown'],
    ["gets a proxy's 429", forBatches(() => reply(429, '')), 'http_429', 'none'],
    [
      'times out for each key',
      failingEach(504, { code: 'timeout', outcome: 'unknown' }),
      'timeout',
      'unknown',
    ],
  ])('if a batch %s, each call has that error and its own outcome', async (_name, script, code, outcome) => {
    const { keys, sent } = setUp(script, { retry: false });
    const errors = await Promise.all([keys.set('a', 1), keys.get('b')].map(failureOf));
    expect(errors).toMatchObject([
      { code, outcome },
      { code, outcome: undefined },
    ]);
    expect(sent).toHaveLength(1);
  });

  it.each([
    ['a page', reply(200, '<html>')],
    ['too few results', reply(200, { results: [] })],
    ['a 500', reply(500, '')],
  ])(
    'after %s in response to a batch, a get goes alone and a write stays in doubt',
    async (_name, response) => {
      const { keys, requests } = setUp(
        forBatches(() => response),
        { retry: false },
      );
      const [error, value] = await Promise.all([failureOf(keys.set('a', 1)), keys.get('b')]);
      expect(error.outcome).toBe('unknown');
      expect(value).toBe(1);
      expect(requests().slice(1)).toEqual(['GET b']);
    },
  );

  it('a frozen coordinator delays a batch by half a second, and the hedges are marked as retries', async () => {
    const url = ['http://frozen.invalid', URL];
    const { keys, sent } = setUp((request) => (request.base === URL ? healthy : gate().script)(request), {
      url,
    });
    const calls = Promise.all([keys.set('a', 1), keys.set('b', 1)]);
    await vi.advanceTimersByTimeAsync(500);
    await calls;
    expect(sent.map(({ headers }) => headers['circlet-retry'])).toEqual([undefined, 'true', 'true']);
  });

  it.each([
    [
      'the batch',
      forBatches(() => reply(429, { code: 'overloaded', reason: 'rate' }, { 'retry-after': '3' })),
      3_000,
    ],
    ['its operations', failingEach(429, { code: 'overloaded' }, { 'retry-after': '3' }), 3_000],
    ['a coordinator that is not ready', failingEach(503, { code: 'not_ready', outcome: 'none' }), 1_000],
  ])('calls obey the Retry-After of %s, and then go alone', async (_name, script, waitMs) => {
    const { keys, requests } = setUp(script);
    const calls = Promise.all([keys.set('a', 1), keys.get('b')]);
    await vi.advanceTimersByTimeAsync(waitMs);
    expect(requests()).toHaveLength(1);
    await vi.advanceTimersByTimeAsync(100);
    await calls;
    expect(requests().slice(1).map(String).toSorted()).toEqual(['GET b', 'PUT a']);
  });

  it("the Retry-After of one operation is not part of another's error", async () => {
    const { keys } = setUp(failingEach(403, { code: 'forbidden' }, { 'retry-after': '1' }));
    const [error] = await Promise.all([keys.get('a'), keys.get('b')].map(failureOf));
    expect(error).toMatchObject({ code: 'forbidden', retryAfterMs: undefined });
  });

  it.each([
    ['the coordinator has no room for the batch', forBatches(() => reply(429, { code: 'overloaded' }))],
    ['the response has no room for it', failingEach(413, { code: 'value_too_large', reason: 'answer' })],
    ['its token is refused', forBatches(() => reply(401, { code: 'unauthorized' }))],
  ])('a get goes alone in the same attempt if %s, and batches go on', async (_name, script) => {
    const { keys, sent } = setUp(script, { retry: false });
    for (const _ of range(2)) expect(await Promise.all([keys.get('a'), keys.get('b')])).toEqual([1, 1]);
    expect(sent.map(isBatch)).toEqual([true, false, false, true, false, false]);
  });

  it('a write that meets history_full goes alone, to learn its Retry-After', async () => {
    const full = { code: 'history_full' };
    const alone = reply(409, full, { 'retry-after': '60' });
    const { keys } = setUp((request) => (isBatch(request) ? failingEach(409, full)(request) : alone));
    const [error] = await Promise.all([keys.set('a', 1), keys.set('b', 1)].map(failureOf));
    expect(error).toMatchObject({ code: 'history_full', outcome: 'none', retryAfterMs: 60_000 });
  });

  it.each([302, 308, 403, 404, 405, 413])(
    "after a proxy's %i, calls go alone for a minute, with one warning",
    async (status) => {
      const script = forBatches(() => reply(status, ''));
      const { keys, sent, warn } = setUp(script, { retry: false });
      for (const afterMs of [0, 59_999, 1]) {
        vi.advanceTimersByTime(afterMs);
        await Promise.all([keys.set('a', 1), keys.get('b')]);
      }
      expect(sent.map(isBatch)).toEqual([true, false, false, false, false, true, false, false]);
      expect(warn.mock.calls).toEqual([[expect.stringContaining('POST /v1/batch')]]);
    },
  );

  it('a write that a refused batch has carried is not in doubt while it waits to go alone', async () => {
    const { keys } = setUp((request) => (isBatch(request) ? reply(404, '') : gate().script(request)), {
      maxConnections: 1,
      deadlineMs: 100,
    });
    const errors = Promise.all([keys.set('a', 1), keys.set('b', 1)].map(failureOf));
    await vi.advanceTimersByTimeAsync(100);
    expect(await errors).toMatchObject([{ outcome: 'unknown' }, { outcome: 'none' }]);
  });
});

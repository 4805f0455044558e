import { beforeEach, describe, expect, it, vi } from 'vitest';
import { all, failureOf, range } from '../testing/helpers.ts';
import {
  type BatchError,
  type Circlet,
  type ConnectOptions,
  connect,
  TransportError,
  type TransportRequest,
} from './index.ts';

/** How long calls take when coordinators are frozen, slow or down. The coordinators are scripted, and time is virtual. */

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'], now: 0 });
  return () => void vi.useRealTimers();
});

interface Response {
  readonly afterMs?: number;
  readonly status?: number;
  readonly headers?: Record<string, string>;
  readonly body?: unknown;
}
type Script = (request: TransportRequest) => Response | 'frozen' | 'down';

const HEADERS = { 'circlet-trace-id': 't', 'circlet-context': 'c', 'circlet-revision': '1', etag: '"1"' };
const UNAVAILABLE = { status: 503, body: { code: 'quorum_unavailable', outcome: 'none' } };
const REFUSED = { status: 412, body: { code: 'precondition_failed' } };
const GRANT = { lease: 'l', token: '1', waitedMs: 0 };
const HELD = { status: 409, body: { code: 'lock_held' } };
const healthy: Script = () => ({});
const frozen: Script = () => 'frozen';

function clientOf(scripts: readonly Script[], options?: Partial<ConnectOptions>) {
  const url = scripts.map((_, at) => `http://coordinator-${at}.invalid`);
  const sent: TransportRequest[] = [];
  const open = { now: 0, most: 0 };
  const send = async (request: TransportRequest) => {
    sent.push(request);
    const response = (scripts[url.indexOf(request.base)] as Script)(request);
    if (response === 'down') throw new TransportError('connection refused', false);
    open.most = Math.max(open.most, ++open.now);
    await new Promise((resolve) => {
      const timer = setTimeout(resolve, response === 'frozen' ? request.timeoutMs : (response.afterMs ?? 1));
      request.signal?.addEventListener('abort', () => resolve(clearTimeout(timer)));
    });
    open.now--;
    if (response === 'frozen' || request.signal?.aborted) throw new TransportError('no response', true);
    const isGrant = request.path.startsWith('/v1/locks/') && request.method !== 'DELETE';
    const hasBody = isGrant || ['GET', 'PATCH'].includes(request.method);
    const { status = hasBody ? 200 : 204, body = isGrant ? GRANT : { counter: 1 } } = response;
    return { status, headers: { ...HEADERS, ...response.headers }, body: Buffer.from(JSON.stringify(body)) };
  };
  const client = connect({ url, transport: { send }, ...options });
  return { client, raw: client.raw, keys: client.atomic('b'), sent, open };
}

/** Runs the call to its end, and returns its result and how long it took. */
async function timed<T>(call: Promise<T>): Promise<{ result: T; ms: number }> {
  const beganMs = Date.now();
  let isDone = false;
  const done = call.then((result) => ({ result, ms: Date.now() - beganMs }));
  void Promise.allSettled([done]).then(() => (isDone = true));
  await vi.advanceTimersByTimeAsync(0);
  for (let timers = 0; timers < 100_000; timers++) {
    if (isDone) return await done;
    await vi.advanceTimersToNextTimerAsync();
  }
  throw new Error('the call does not end');
}

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

describe('frozen coordinators', () => {
  it.each([1, 2, 4])(
    '%i frozen coordinators delay a call by less than a second if another is healthy',
    async (count) => {
      const { client, open } = clientOf([...Array(count).fill(frozen), healthy]);
      expect((await timed(client.bucket('b').set('k', 1))).ms).toBeLessThan(1_000);
      expect(open.now).toBe(0);
      expect(vi.getTimerCount()).toBe(0);
    },
  );

  it('a hedge has the number of the write that it repeats, and is marked as a retry', async () => {
    const { keys, sent } = clientOf([frozen, healthy]);
    await timed(keys.increment('k'));
    expect(sent[1]?.headers).toEqual({ ...sent[0]?.headers, 'circlet-retry': 'true' });
    expect(sent[0]?.headers).toHaveProperty('circlet-sequence');
  });

  it('a write that is not safe to repeat waits for its coordinator', async () => {
    for (const write of [
      (key: string) => clientOf([frozen, healthy], { retry: false }).keys.increment(key),
      (key: string) =>
        clientOf([frozen, healthy], { numberWrites: false }).raw.delete('b', key, { context: 'c' }),
    ])
      expect((await timed(failureOf(write('k')))).result).toMatchObject({
        code: 'no_response',
        outcome: 'unknown',
      });
  });

  it('a write whose late repeat would undo a later write is retried, but not hedged', async () => {
    const { raw } = clientOf([frozen, healthy]);
    expect((await timed(raw.touch('b', 'k', { ttlSeconds: 1 }))).ms).toBe(7_001);
    expect((await timed(failureOf(clientOf([frozen, healthy]).raw.setBucket('b', {})))).ms).toBe(7_001);
  });

  it('hedges do not use up the retries', async () => {
    const slowOutage: Script = () => (Date.now() < 2_000 ? { ...UNAVAILABLE, afterMs: 1_200 } : {});
    expect((await timed(clientOf(range(6).map(() => slowOutage)).keys.increment('k'))).result).toBe(1);
  });

  it('a coordinator that is down does not use up the retries while another holds the request', async () => {
    const stalled: Script = () => (Date.now() < 4_000 ? { ...UNAVAILABLE, afterMs: 4_000 } : {});
    expect((await timed(clientOf([stalled, () => 'down']).keys.increment('k'))).result).toBe(1);
  });

  it('the retries still end if the coordinator that holds the request fails every time', async () => {
    const { keys, sent } = clientOf([() => ({ ...UNAVAILABLE, afterMs: 4_000 }), () => 'down']);
    expect((await timed(failureOf(keys.increment('k')))).result.code).toBe('quorum_unavailable');
    expect(sent.filter(({ base }) => base.includes('-0')).length).toBeLessThanOrEqual(6);
  });

  it('a call to one coordinator that is frozen and one that is down ends with the first timeout', async () => {
    expect((await timed(failureOf(clientOf([frozen, () => 'down']).keys.increment('k')))).ms).toBe(7_000);
  });

  it('a call avoids the coordinator that was silent when the previous call was aborted', async () => {
    const { keys, sent } = clientOf([frozen, healthy]);
    const caller = new AbortController();
    setTimeout(() => caller.abort(), 100);
    await timed(failureOf(keys.get('k', { signal: caller.signal })));
    await timed(Promise.all([keys.get('k'), keys.get('k')]));
    expect(sent).toHaveLength(3);
  });

  it('an atomic write is not sent again after its token function has outlasted the receipt', async () => {
    const { keys, sent } = clientOf([frozen], { token: () => sleep(sent.length * 660_000).then(() => 't') });
    expect((await timed(failureOf(keys.increment('k')))).result.outcome).toBe('unknown');
    expect(sent).toHaveLength(1);
  });

  it('a slow coordinator still serves a call whose hedges all fail', async () => {
    const { keys } = clientOf([() => ({ afterMs: 4_500 }), () => UNAVAILABLE]);
    expect(await timed(keys.increment('k'))).toEqual({ result: 1, ms: 4_500 });
  });

  it('a coordinator that responds to other calls gets no hedges, however slow it is', async () => {
    const slow: Script = ({ path }) => ({ afterMs: path.includes('slow') ? 3_000 : 1 });
    const { keys, sent } = clientOf([slow, slow]);
    const others = range(30).map((i) => sleep(i * 100).then(() => keys.get('quick')));
    await timed(Promise.all([keys.get('slow'), ...others]));
    expect(sent).toHaveLength(31);
  });

  it('a refusal that arrives while a hedge is in flight is confirmed by a retry, which stops the hedge', async () => {
    const first: Script = ({ headers }) =>
      headers['circlet-retry']
        ? { ...REFUSED, headers: { 'circlet-final': 'true' } }
        : { ...REFUSED, afterMs: 600 };
    const { keys, sent } = clientOf([first, frozen]);
    expect((await timed(keys.create('k', 1))).result).toBeUndefined();
    expect(sent).toHaveLength(3);
  });
});

describe('deadlineMs', () => {
  it('the deadline ends a call to a frozen coordinator, and the error names that coordinator', async () => {
    const { keys, open } = clientOf([frozen], { deadlineMs: 300 });
    const { result, ms } = await timed(failureOf(keys.increment('k')));
    expect(ms).toBe(300);
    expect(open.now).toBe(0);
    expect(vi.getTimerCount()).toBe(0);
    expect(result).toMatchObject({ code: 'deadline_exceeded', outcome: 'unknown', retryable: true });
    expect(result.message).toContain('coordinator-0.invalid: no response');
  });

  it("one deadline covers a call's turn, its read, its change and its write", async () => {
    const { client } = clientOf([() => ({ afterMs: 200 })], { deadlineMs: 60_000, autoBatch: false });
    const values = client.bucket('b', { deadlineMs: 300 });
    const calls = [
      values.set('k', 1),
      values.set('k', 2),
      values.update('other', () => new Promise(() => undefined)),
    ];
    const { result, ms } = await timed(Promise.all(calls.map((call) => failureOf(call))));
    expect(ms).toBe(300);
    expect(result.map(({ outcome }) => outcome)).toEqual(['unknown', 'none', 'none']);
    expect((await timed(values.set('k', 3, { deadlineMs: 500 }))).ms).toBe(400);
  });

  it('a short deadline leaves time to hedge', async () => {
    const { keys } = clientOf([frozen, healthy], { deadlineMs: 300 });
    expect((await timed(keys.increment('k'))).result).toBe(1);
  });

  it("a call whose next attempt would be too late fails with the cluster's error", async () => {
    const { keys } = clientOf([() => ({ ...UNAVAILABLE, headers: { 'retry-after': '1' } })], {
      deadlineMs: 300,
    });
    expect(await timed(failureOf(keys.get('k')))).toMatchObject({
      ms: 1,
      result: { code: 'quorum_unavailable' },
    });
  });

  it('the deadline of a listing applies to each page', async () => {
    let pages = 0;
    const page: Script = () =>
      ++pages > 3
        ? 'frozen'
        : { afterMs: 200, body: { keys: ['k'], cursor: 'c', complete: true, missing: [] } };
    const listing = all(clientOf([page], { deadlineMs: 300 }).keys.keys());
    expect(await timed(failureOf(listing))).toMatchObject({ ms: 900, result: { code: 'deadline_exceeded' } });
  });
});

describe('the pool of connections', () => {
  it('1,000 simultaneous calls use 64 connections to each URL', async () => {
    const slow: Script = () => ({ afterMs: 200 });
    const { keys, open, sent } = clientOf([slow, slow], { autoBatch: false });
    await timed(Promise.all(range(1_000).map((i) => keys.get(`k${i}`))));
    expect(open.most).toBe(128);
    expect(sent).toHaveLength(1_000);
  });

  it('calls that wait for a connection to a frozen coordinator fail with the first timeout, unsent', async () => {
    const { keys } = clientOf([frozen], { retry: false, maxConnections: 1, autoBatch: false });
    const { result, ms } = await timed(Promise.all(range(3).map((i) => failureOf(keys.set(`k${i}`, 1)))));
    expect(ms).toBe(7_000);
    expect(result.map(({ outcome }) => outcome)).toEqual(['unknown', 'none', 'none']);
  });

  it('a lock is renewed while other calls take all connections', async () => {
    const { keys } = clientOf([({ method }) => ({ afterMs: method === 'GET' ? 4_000 : 1 })], {
      autoBatch: false,
    });
    const work = () => Promise.all(range(200).map((i) => keys.get(`k${i}`)));
    expect((await timed(keys.withLock('lock', work, { ttlSeconds: 1 }))).result).toHaveLength(200);
  });
});

describe('locks', () => {
  let requests = 0;
  it.each([
    ['one frozen coordinator of two', [frozen, healthy], {}],
    [
      'two frozen coordinators of three, and a long timeoutMs',
      [frozen, frozen, healthy],
      { timeoutMs: 10_000 },
    ],
    [
      'a load balancer that loses every other request',
      [() => (requests++ % 2 === 1 ? 'frozen' : {})],
      { retry: false },
    ],
  ] satisfies [string, Script[], Partial<ConnectOptions>][])(
    'a lease of two seconds survives %s',
    async (_fault, scripts, options) => {
      const held = clientOf(scripts, options).keys.withLock('k', () => sleep(20_000).then(() => 'done'), {
        ttlSeconds: 2,
      });
      expect((await timed(held)).result).toBe('done');
    },
  );

  it('a lock renews itself after a failed renewal, and keeps its token', async () => {
    let count = 0;
    const script: Script = () => (++count === 2 ? UNAVAILABLE : {});
    const { result: lock } = await timed(
      clientOf([script], { retry: false }).keys.lock('k', { ttlSeconds: 3 }),
    );
    await timed(sleep(10_000));
    expect(lock.signal.aborted).toBe(false);
    expect(lock.token).toBe(1n);
  });

  it.each([
    ['with renew: false sends no renewal', false, undefined],
    ['whose renewals are refused has that as its cause', true, 503],
  ])('a lock %s, and is lost before its lease ends', async (_lock, renew, status) => {
    const { keys, sent } = clientOf([({ method }) => (method === 'PUT' ? UNAVAILABLE : {})]);
    const { signal } = (await timed(keys.lock('k', { ttlSeconds: 2, renew }))).result;
    await timed(sleep(1_990));
    expect(signal.reason.code).toBe('lock_lost');
    expect(signal.reason.cause?.status).toEqual(status);
    expect(sent.length > 1).toEqual(renew);
  });

  it('a standby outlives an outage, also with a deadline for calls', async () => {
    const script: Script = ({ path }) => {
      if (Date.now() < 5_000) return { ...HELD, afterMs: path.includes('wait=10') ? 10_000 : 1 };
      if (Date.now() < 300_000)
        return (['down', 'frozen', UNAVAILABLE] as const)[Math.floor(Date.now() / 100_000)] as Response;
      return {};
    };
    const { ms } = await timed(clientOf([script], { deadlineMs: 2_000 }).keys.withLock('k', () => undefined));
    expect(ms).toBeGreaterThan(300_000);
  });

  it.each([
    ['frozen', 'deadline_exceeded'],
    ['down', 'unreachable'],
  ] as const)('waitMs ends the wait for a coordinator that is %s with %s', async (state, code) => {
    const { keys, open } = clientOf([() => state]);
    const { result, ms } = await timed(failureOf(keys.lock('k', { waitMs: 3_000 })));
    expect(result.code).toBe(code);
    expect(ms).toBeGreaterThanOrEqual(3_000);
    expect(ms).toBeLessThanOrEqual(3_500);
    // The request that gives up goes on in the background.
    await vi.advanceTimersByTimeAsync(2_000);
    expect(open.now).toBe(0);
  });

  it('a request that waits for a lock goes to the coordinator that has just responded', async () => {
    const holder: Script = ({ path }) => (path.includes('wait=') ? { afterMs: 100 } : HELD);
    const { keys } = clientOf([holder, frozen]);
    expect((await timed(keys.lock('k', { renew: false }))).ms).toBe(101);
  });

  it('a worker that has just waited for a lock joins its queue again without trying first', async () => {
    const waited = { afterMs: 50, body: { ...GRANT, waitedMs: 40 } };
    const script: Script = ({ method, path }) =>
      method !== 'POST' ? {} : path.includes('wait=') ? waited : HELD;
    const { keys, sent } = clientOf([script]);
    for (const _ of range(3)) await timed(keys.withLock('k', () => undefined));
    expect(sent.filter(({ method }) => method === 'POST')).toHaveLength(4);
  });

  it("the release of withLock ends with the lease, after ten seconds, or a second after the caller's signal", async () => {
    const { keys } = clientOf([({ method }) => (method === 'DELETE' ? 'frozen' : {})]);
    expect(await timed(keys.withLock('k', () => 'done', { ttlSeconds: 3 }))).toEqual({
      result: 'done',
      ms: 3_000,
    });
    expect((await timed(keys.withLock('k', () => 'done', { ttlSeconds: 3_600 }))).ms).toBe(10_001);
    const caller = new AbortController();
    expect((await timed(keys.withLock('k', () => caller.abort(), { signal: caller.signal }))).ms).toBe(1_001);
    // The attempts in the background end with the lease.
    await vi.advanceTimersByTimeAsync(3_600_000);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('a lock that is lost to a frozen coordinator has that as its cause', async () => {
    const { keys } = clientOf([({ method }) => (method === 'PUT' ? 'frozen' : {})]);
    const { result } = await timed(failureOf(keys.withLock('k', () => sleep(3_000), { ttlSeconds: 3 })));
    expect(result).toMatchObject({ code: 'lock_lost', cause: { code: 'no_response' } });
  });
});

describe('calls for many keys', () => {
  const names = range(5 * 256).map(String);
  const entries = names.map((name) => [name, 1] as const);
  const handleOf = (client: Circlet, kind: 'bucket' | 'atomic') =>
    kind === 'bucket' ? client.bucket('b') : client.atomic('b');

  /** Takes 100 ms for a request. Every key has the value 1. */
  const slow: Script = ({ path, body }) => {
    if (!path.startsWith('/v1/batch')) return { afterMs: 100 };
    const { operations }: { operations: { op: string }[] } = JSON.parse(new TextDecoder().decode(body));
    const version = { context: 'c', etag: '"1"', revision: '1' };
    const value = { status: 200, valueBase64: btoa('1'), contentType: 'application/json' };
    const results = operations.map(({ op }) => ({ ...version, ...(op === 'get' ? value : { status: 204 }) }));
    return { afterMs: 100, status: 200, body: { results } };
  };

  it.each([
    ['bucket', 'getMany', 150],
    ['bucket', 'setMany', 250],
    ['bucket', 'deleteMany', 250],
    ['atomic', 'getMany', 150],
    ['atomic', 'setMany', 850],
    ['atomic', 'deleteMany', 250],
  ] as const)('each part of %s().%s has the whole deadline', async (kind, call, deadlineMs) => {
    const keys = handleOf(clientOf([slow], { deadlineMs }).client, kind);
    const { ms } = await timed<unknown>(call === 'setMany' ? keys.setMany(entries) : keys[call](names));
    expect(ms).toBeGreaterThan(deadlineMs);
  });

  it.each(['bucket', 'atomic'] as const)(
    'an outage ends %s().setMany after one deadline, and later parts are not sent',
    async (kind) => {
      const { client, sent } = clientOf([frozen], { deadlineMs: 300 });
      const { result, ms } = await timed(failureOf(handleOf(client, kind).setMany(entries)));
      expect(ms).toBe(300);
      expect(sent.length).toBeLessThan(256);
      expect((result as BatchError).errors.get('1279')).toMatchObject({
        code: 'deadline_exceeded',
        outcome: 'none',
      });
    },
  );

  it('the wait for an earlier write counts towards the deadline of the first part', async () => {
    const { keys } = clientOf([slow]);
    const earlier = keys.set('k', 1);
    const { result, ms } = await timed(failureOf(keys.setMany([['k', 2]], { deadlineMs: 150 })));
    await earlier;
    expect(result.code).toBe('batch_failed');
    expect(ms).toBe(150);
  });
});

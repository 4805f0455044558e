import { hash, randomUUID } from 'node:crypto';
import type { LockBody } from '@circlet/api/locks.ts';
import { connect } from '@circlet/client/index.ts';
import { LOCK_QUEUE_PREFIX } from '@circlet/client/names.ts';
import type { CoordinatorPod } from '@circlet/coordinator/pod.ts';
import { type ApiOptions, serveApi } from '@circlet/coordinator/serve.ts';
import { NO_RECONCILERS } from '@circlet/coordinator/service/buckets/reconcile.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { Authenticator } from '../../coordinator/src/auth/authenticator.ts';
import type { Right } from '../../coordinator/src/auth/principal.ts';
import { embeddedClusterForFile } from '../testing/fixtures.ts';
import { secretsIn } from './embedded.ts';

let pod!: CoordinatorPod;
const logged: LogEvent[] = [];
const log = (event: LogEvent) => void logged.push(event);
const cluster = await embeddedClusterForFile({
  addRoutes: (_, own) => (pod = own),
  log: (_, event) => log(event),
});
afterEach(() => {
  if (logged.some(({ level }) => level === 'alarm')) throw new Error(JSON.stringify(logged.splice(0)));
});

const KEY = 'secret/ü';
const POLL = { interval: 5 };
const HELD = { status: 409, code: 'lock_held' };
const LOST = { status: 409, code: 'lock_lost' };

interface Options {
  readonly url?: string;
  readonly id?: string;
  readonly ttl?: string;
  readonly token?: string;
  readonly signal?: AbortSignal;
}

function setUp() {
  const bucket = randomUUID();
  const client = () => connect({ url: cluster.url }).atomic(bucket);
  const js = client();
  const send = async (method: string, query: string, options: Options = {}) => {
    const { url = cluster.url, id, ttl = '600', token, signal = null } = options;
    const headers = {
      'circlet-ttl': ttl,
      ...(id && { 'idempotency-key': id }),
      ...(token && { authorization: `Bearer ${token}` }),
    };
    const response = await fetch(`${url}/v1/locks/${bucket}/${encodeURIComponent(KEY)}?${query}`, {
      method,
      headers,
      signal,
    });
    return { ...(JSON.parse((await response.text()) || '{}') as LockBody), status: response.status };
  };
  const acquire = (wait: number, options?: Options) => send('POST', `wait=${wait}`, options);
  const places = async () =>
    Object.values((await js.get(LOCK_QUEUE_PREFIX + KEY)) ?? {}).filter((endMs) => Number(endMs) > 0).length;
  return {
    js,
    client,
    send,
    acquire,
    renew: ({ lease }: LockBody, options?: Options) => send('PUT', `lease=${lease}`, options),
    release: ({ lease }: LockBody, options?: Options) => send('DELETE', `lease=${lease}`, options),
    untilPlaces: (count: number) => expect.poll(places, POLL).toBe(count),
    /** Sends a request, and returns the function that hangs up. */
    abandoned: (options: Options) => {
      const caller = new AbortController();
      const ended = Promise.allSettled([acquire(60, { ...options, signal: caller.signal })]);
      return async () => {
        caller.abort();
        await ended;
        // The coordinator sees the closed connection before it serves a later request.
        await js.get(KEY);
      };
    },
  };
}

/** A second HTTP API with locks of its own. A test can hold back the results of its operations. */
async function otherCoordinator(options: Partial<ApiOptions> = {}) {
  let held: { kind: string; reached: () => void; resumed: Promise<void> } | undefined;
  const atomic: CoordinatorPod['atomic'] = async (request) => {
    const response = await pod.atomic(request);
    if (held?.kind === request.action.kind) {
      held.reached();
      await held.resumed;
    }
    return response;
  };
  const slowPod = new Proxy(pod, {
    get: (target, name) => (name === 'atomic' ? atomic : Reflect.get(target, name)),
  });
  const api = await serveApi({
    pod: slowPod,
    secrets: secretsIn(undefined),
    host: '127.0.0.1',
    port: 0,
    connectionsMax: 64,
    reconcilers: NO_RECONCILERS,
    log,
    ...options,
  });
  let closed: Promise<void> | undefined;
  const close = () => (closed ??= api.close(1_000));
  onTestFinished(close);
  /** Resolves, when such an operation has been applied, with the function that lets the coordinator learn of it. */
  const hold = (kind: string) =>
    new Promise<() => void>((resolve) => {
      const resumed = Promise.withResolvers<void>();
      held = { kind, reached: () => resolve(resumed.resolve), resumed: resumed.promise };
    });
  return { url: `http://127.0.0.1:${api.port}`, close, hold };
}

const refusals = () => logged.filter(({ fields }) => fields?.['route'] === 'acquireLock').length;

/** Lets an abandoned request go on, and waits for its end. */
async function finish(resume: () => void): Promise<void> {
  const before = refusals();
  resume();
  await expect.poll(refusals, POLL).toBeGreaterThan(before);
}

it('requests for a lock can be repeated through any coordinator, and never affect the next owner', async () => {
  const { js, acquire, renew, release } = setUp();
  const { url } = await otherCoordinator();
  const first = await acquire(0, { id: 'a' });
  const same = { status: 200, lease: first.lease, token: first.token, ttlSeconds: 600 };
  expect(await acquire(0, { id: 'a', url })).toMatchObject(same);
  expect(await acquire(0, { id: 'b' })).toMatchObject(HELD);
  await js.touch(KEY, { ttlSeconds: 60 });
  expect(await Promise.all([renew(first), renew(first, { url })])).toMatchObject([same, same]);
  expect((await js.getEntry(KEY))?.ttlSeconds).toBeGreaterThan(500);
  expect(await release(first, { url })).toEqual({ status: 204 });
  const second = await acquire(0, { id: 'a' });
  expect(BigInt(second.token)).toBeGreaterThan(BigInt(first.token));
  expect([await release(first), await renew(first), await release(second)]).toMatchObject([
    LOST,
    LOST,
    { status: 204 },
  ]);
});

it('an HTTP client gets its share of a lock that JavaScript clients keep busy', async () => {
  const { js, client, acquire, release, untilPlaces } = setUp();
  const first = await js.lock(KEY);
  const turns: { name: string; token: bigint }[] = [];
  const work = async (name: string, token: bigint) => {
    turns.push({ name, token });
    await js.set('count', Number((await js.get('count')) ?? 0) + 1);
  };
  const working = ['a', 'b', 'c', 'http'].map(async (name) => {
    const locks = client();
    while (turns.length < 24) {
      if (name !== 'http') await locks.withLock(KEY, ({ token }) => work(name, token));
      else {
        const lock = await acquire(60, { id: randomUUID() });
        await work(name, BigInt(lock.token));
        await release(lock);
      }
    }
  });
  await untilPlaces(4);
  await first.release();
  await Promise.all(working);
  expect(turns.filter(({ name }) => name === 'http').length).toBeOneOf([5, 6, 7, 8]);
  expect(turns).toEqual(turns.toSorted((a, b) => Number(a.token - b.token)));
  expect(await js.get('count')).toBe(turns.length);
});

it.for(['its wait ends', 'it hangs up', 'its coordinator stops'])(
  'a waiter resumes its place after %s',
  async (event) => {
    const { js, acquire, abandoned, release, untilPlaces } = setUp();
    const { url, close } = await otherCoordinator();
    const first = await acquire(0);
    const hangUp = event === 'it hangs up' ? abandoned({ id: 'a', url }) : undefined;
    const refused = hangUp ? undefined : acquire(event === 'its wait ends' ? 1 : 60, { id: 'a', url });
    await expect.poll(() => js.has(LOCK_QUEUE_PREFIX + KEY), POLL).toBe(true);
    await hangUp?.();
    if (event === 'its coordinator stops') await close();
    if (refused)
      expect(await refused).toMatchObject(
        event === 'its wait ends' ? HELD : { status: 503, reason: 'shutdown' },
      );
    await untilPlaces(0);
    const later = acquire(60);
    await untilPlaces(1);
    const resumed = acquire(60, { id: 'a' });
    await untilPlaces(2);
    await release(first);
    expect(await Promise.race([resumed.then(() => 'resumed'), later.then(() => 'later')])).toBe('resumed');
    await release(await resumed);
    await later;
  },
);

it('a reserved place outlasts the handovers ahead of it, and is never handed the lock', async () => {
  const { js, acquire, abandoned, release, untilPlaces } = setUp();
  const first = await acquire(0);
  const second = acquire(60);
  await untilPlaces(1);
  const hangUp = abandoned({ id: 'a' });
  await untilPlaces(2);
  await hangUp();
  await untilPlaces(1);
  await release(first);
  const third = acquire(60);
  await untilPlaces(2);
  expect(Object.values((await js.get(LOCK_QUEUE_PREFIX + KEY)) ?? {}).map(Math.sign)).toEqual([1, -1, 1]);
  await release(await second);
  expect(BigInt((await third).token) - BigInt((await second).token)).toBe(2n);
});

it('a waiter whose turn came between two of its requests goes before those that arrive after its return', async () => {
  const { js, acquire, abandoned, release, untilPlaces } = setUp();
  const first = await acquire(0);
  const hangUp = abandoned({ id: 'a' });
  await untilPlaces(1);
  const second = acquire(60);
  await untilPlaces(2);
  await hangUp();
  await untilPlaces(1);
  await release(first);
  const owner = await second;
  const resumed = acquire(60, { id: 'a' });
  await untilPlaces(2);
  const later = acquire(60);
  await untilPlaces(3);
  await release(owner);
  expect(await Promise.race([resumed.then(() => 'resumed'), later.then(() => 'later')])).toBe('resumed');
  await release(await resumed);
  await release(await later);
  expect(await js.has(LOCK_QUEUE_PREFIX + KEY)).toBe(false);
});

it('a lease begins when the wait ends, and an expired one cannot be renewed', async () => {
  const { js, acquire, renew } = setUp();
  const first = await acquire(0, { ttl: '1' });
  const sentMs = Date.now();
  const { waitedMs } = await acquire(60);
  const beganMs = Date.parse((await js.getEntry(KEY))?.expiresAt ?? '') - 600_000;
  expect(waitedMs).toBeGreaterThan(0);
  // The cluster's clock is not exactly that of this process.
  expect(beganMs + 50).toBeGreaterThan(sentMs + waitedMs);
  expect(await renew(first, { ttl: '1' })).toMatchObject(LOST);
});

it('a waiter whose coordinator has stopped working holds the lock for three seconds at most', async () => {
  const { js, acquire, abandoned, release } = setUp();
  const { url, hold } = await otherCoordinator();
  const first = await acquire(0);
  const hangUp = abandoned({ id: 'a', url });
  const resume = await hold('patch');
  await release(first);
  expect((await js.getEntry(KEY))?.ttlSeconds).toBeLessThanOrEqual(3);
  const retried = await acquire(0, { id: 'a' });
  await hangUp();
  await finish(resume);
  expect(await release(retried), 'the first attempt left the lock alone').toEqual({ status: 204 });
});

it.for(['free', 'handed over'])(
  'a lock that was %s is released if its client hangs up as it wins',
  async (how) => {
    const { js, acquire, abandoned, release, untilPlaces } = setUp();
    const { url, hold } = await otherCoordinator();
    const first = how === 'free' ? undefined : await acquire(0);
    const won = hold('put');
    const hangUp = abandoned({ id: 'a', url });
    if (first) await untilPlaces(1).then(() => release(first));
    const resume = await won;
    await hangUp();
    await finish(resume);
    expect(await js.has(KEY)).toBe(false);
  },
);

it.for(['before', 'after'])(
  'an abandoned attempt does not release a lock that another returned %s its write',
  async (when) => {
    const { acquire, abandoned, release } = setUp();
    const { url, hold } = await otherCoordinator();
    const earlier = when === 'before' ? await acquire(0, { id: 'a' }) : undefined;
    const hangUp = abandoned({ id: 'a', url });
    const resume = await hold('put');
    const lock = earlier ?? (await acquire(0, { id: 'a' }));
    await hangUp();
    await finish(resume);
    expect(await release(lock)).toEqual({ status: 204 });
  },
);

it('concurrent attempts share one place and one lease, also if one of them hangs up', async () => {
  const { acquire, abandoned, release, untilPlaces } = setUp();
  const twice = (wait: number, id: string) => Promise.all([acquire(wait, { id }), acquire(wait, { id })]);
  const [first, twin] = await twice(0, 'a');
  expect(twin).toMatchObject({ status: 200, lease: first.lease, token: first.token });
  const waiting = twice(60, 'b');
  const hangUp = abandoned({ id: 'b' });
  await expect.poll(() => pod.requestMetrics.watches.open.wait, POLL).toBe(3);
  await untilPlaces(1);
  await finish(() => void hangUp());
  await release(first);
  const [one, other] = await waiting;
  expect(other).toMatchObject({ lease: one.lease, token: `${BigInt(first.token) + 2n}` });
});

it('a lock leaves other data in its key alone', async () => {
  const { js, acquire, renew, release } = setUp();
  const lock = await acquire(0);
  await js.set(KEY, 'data');
  expect([await renew(lock), await release(lock), await acquire(60)]).toMatchObject([
    LOST,
    LOST,
    { code: 'wrong_type' },
  ]);
  await js.touch(KEY, { ttlSeconds: 60 });
  expect([await acquire(0), await js.get(KEY)]).toMatchObject([HELD, 'data']);
});

it('waiters count against the limit on watches, and no metric or log line names their lock', async () => {
  const { acquire, release, untilPlaces } = setUp();
  const { url } = await otherCoordinator({ watchesMax: 1 });
  const first = await acquire(0);
  const waiting = acquire(60, { url });
  await untilPlaces(1);
  expect(await acquire(60, { url })).toMatchObject({ status: 429, reason: 'watches' });
  expect(await setUp().acquire(60, { url })).toMatchObject({ status: 200 });
  await release(first, { url });
  await waiting;
  expect(pod.requestMetrics.watches.open.wait).toBe(0);
  expect(JSON.stringify([logged, pod.requestMetrics.samples()])).not.toMatch(
    new RegExp(`secret|${first.lease}`),
  );
});

async function withTokens(rights: Record<string, Right[]>) {
  const authenticator = new Authenticator({
    issuer: undefined,
    wallClockMs: Date.now,
    monotonicMs: Date.now,
  });
  const tokens = Object.entries(rights).map(
    ([name, may]) => [hash('sha256', name), { name, grants: [{ buckets: ['*'], may }] }] as const,
  );
  authenticator.adopt({ tokens: new Map(tokens), roles: new Map() });
  const { url } = await otherCoordinator({ authenticator });
  return { url, revoke: () => authenticator.adopt({ tokens: new Map(), roles: new Map() }) };
}

it('locks need the rights read and write, and an Idempotency-Key belongs to its token', async () => {
  const { acquire, renew, release } = setUp();
  const { url } = await withTokens({ reader: ['read'], writer: ['write'], both: ['read', 'write'] });
  const lock = await acquire(0, { id: 'a' });
  for (const options of [
    { url, token: 'reader' },
    { url, token: 'writer' },
  ])
    for (const refused of [acquire(0, options), renew(lock, options), release(lock, options)])
      expect((await refused).status).toBe(403);
  expect(await acquire(0, { id: 'a', url, token: 'both' })).toMatchObject(HELD);
});

it.for(['its turn', 'the next check'])('a waiter whose token is revoked is refused at %s', async (when) => {
  const { js, acquire, release, untilPlaces } = setUp();
  const { url, revoke } = await withTokens({ both: ['read', 'write'] });
  const first = await acquire(0);
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const waiting = acquire(60, { url, token: 'both' });
  await untilPlaces(1);
  revoke();
  if (when === 'its turn') await release(first);
  else vi.advanceTimersByTime(5_000);
  expect([(await waiting).status, await js.has(KEY)]).toEqual([401, when !== 'its turn']);
});

it.each([
  ['POST', 'wait=61', '5', 'wait'],
  ['POST', '', '0', 'ttl'],
  ['POST', '', '86401', 'ttl'],
  ['PUT', '', '5', 'lease'],
  ['PUT', `lease=${'a'.repeat(32)}-15`, '5', 'ttl'],
  ['DELETE', 'lease=7', '5', 'lease'],
])(
  '%s of a lock with the query "%s" and the TTL %s is refused for its %s',
  async (method, query, ttl, reason) => {
    expect(await setUp().send(method, query, { ttl })).toMatchObject({ status: 400, reason });
  },
);

it('a lock survives the loss of one replica, and the loss of two is reported as an outage', async () => {
  const { acquire, renew, release } = setUp();
  const lock = await acquire(0);
  await cluster.stopReplica('storage-0');
  expect((await renew(lock)).status).toBe(200);
  await cluster.stopReplica('storage-1');
  for (const refused of [acquire(60), renew(lock), release(lock)])
    expect(await refused).toMatchObject({ code: 'quorum_unavailable' });
});

it.each([
  ['a body of known length', (text: string) => text],
  ['a chunked body', (text: string) => new Blob([text]).stream()],
])('a request for a lock with its terms in %s is refused, and takes no lock', async (_kind, bodyOf) => {
  const url = `${cluster.url}/v1/locks/${randomUUID()}/k`;
  const post = async (text: string) =>
    (await fetch(url, { method: 'POST', body: bodyOf(text), duplex: 'half' })).json();
  expect(await post('{"ttl":60}')).toMatchObject({ status: 400, reason: 'body' });
  expect(await post('{}')).toHaveProperty('lease');
});

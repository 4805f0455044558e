import { hash, randomUUID } from 'node:crypto';
import type { LockBody } from '@circlet/shared/api/locks.ts';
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
  readonly reserve?: string;
  readonly headers?: Record<string, string>;
  readonly token?: string;
  readonly signal?: AbortSignal;
}

function setUp() {
  const bucket = randomUUID();
  const js = connect({ url: cluster.url }).atomic(bucket);
  const send = async (method: string, query: string, options: Options = {}) => {
    const { url = cluster.url, id, ttl = '600', token, signal = null } = options;
    const headers = {
      'circlet-ttl': ttl,
      ...options.headers,
      ...(id && { 'idempotency-key': id }),
      ...(options.reserve && { 'circlet-reserve': options.reserve }),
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
    Object.values((await js.get(LOCK_QUEUE_PREFIX + KEY)) ?? {}).filter(
      (endMs) => Number(endMs) > Date.now() + 1_000,
    ).length;
  return {
    bucket,
    js,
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

/** A second HTTP API. A test can hold back its grants. */
async function otherCoordinator(options: Partial<ApiOptions> = {}) {
  let held: { reached: () => void; resumed: Promise<void> } | undefined;
  const lock: CoordinatorPod['lock'] = (request) => {
    const call = pod.lock(request);
    const delayed = async () => {
      const response = await call.response;
      if (held !== undefined && response.result.kind === 'granted') {
        held.reached();
        await held.resumed;
      }
      return response;
    };
    return { ...call, response: delayed() };
  };
  const slowPod = new Proxy(pod, {
    get: (target, name) => (name === 'lock' ? lock : Reflect.get(target, name)),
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
  /** Resolves, when a lock has been granted, with the function that lets the HTTP layer learn of it. */
  const hold = () =>
    new Promise<() => void>((resolve) => {
      const resumed = Promise.withResolvers<void>();
      held = { reached: () => resolve(resumed.resolve), resumed: resumed.promise };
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
    { status: 204 },
    LOST,
    { status: 204 },
  ]);
});

it('a coordinator that stops sends its waiters to another, and they keep their places', async () => {
  const { acquire, release, untilPlaces } = setUp();
  const { url, close } = await otherCoordinator();
  const first = await acquire(0);
  const refused = acquire(60, { id: 'a', url });
  await untilPlaces(1);
  await close();
  expect(await refused).toMatchObject({ status: 503, reason: 'shutdown' });
  const later = acquire(60);
  await untilPlaces(2);
  await release(first);
  expect(await release(await acquire(60, { id: 'a' }))).toEqual({ status: 204 });
  expect((await later).status).toBe(200);
});

it('a waiter that hangs up leaves the queue', async () => {
  const { js, acquire, abandoned, release, untilPlaces } = setUp();
  const first = await acquire(0);
  const hangUp = abandoned({});
  await untilPlaces(1);
  await hangUp();
  await untilPlaces(0);
  await release(first);
  expect(await js.has(KEY)).toBe(false);
});

it('a DELETE with the Idempotency-Key of an acquisition ends its wait, or releases its lock', async () => {
  const { js, acquire, send, untilPlaces } = setUp();
  const giveUp = (id: string) => send('DELETE', '', { id });
  await acquire(0, { id: 'owner' });
  const waiting = acquire(60, { id: 'waiter' });
  await untilPlaces(1);
  expect(await giveUp('waiter')).toEqual({ status: 204 });
  expect(await waiting).toMatchObject(HELD);
  expect(await giveUp('stranger')).toEqual({ status: 204 });
  expect(await js.has(KEY)).toBe(true);
  expect(await giveUp('owner')).toEqual({ status: 204 });
  expect(await js.has(KEY)).toBe(false);
});

it('a burst of 400 waiters all get the lock', async () => {
  const { acquire, release } = setUp();
  const { url } = await otherCoordinator({ connectionsMax: 1_000 });
  const takeTurn = async () => {
    const lock = await acquire(60, { id: randomUUID(), url });
    return lock.status === 200 ? (await release(lock)).status : lock.status;
  };
  expect(new Set(await Promise.all(Array.from({ length: 400 }, takeTurn)))).toEqual(new Set([204]));
});

it('the queue of a lock appears in no listing or watch that does not ask for it', async () => {
  const { bucket, acquire, abandoned, untilPlaces } = setUp();
  await acquire(0);
  const hangUp = abandoned({});
  await untilPlaces(1);
  const listed = async (query: string) => (await fetch(`${cluster.url}/v1/atomic/${bucket}?${query}`)).json();
  expect(await listed('limit=1')).toMatchObject({ keys: [KEY] });
  expect(await listed('delimiter=/')).toMatchObject({ keys: [], prefixes: ['secret/'] });
  expect(await listed(`prefix=${LOCK_QUEUE_PREFIX}`)).toMatchObject({ keys: [LOCK_QUEUE_PREFIX + KEY] });
  const watched = async (query: string) => {
    let text = '';
    for await (const chunk of (await fetch(`${cluster.url}/v1/watch/atomic/${bucket}?${query}`)).body ?? []) {
      text += Buffer.from(chunk).toString();
      if (text.includes('event: synced')) break;
    }
    return text;
  };
  expect(await watched('')).not.toContain(LOCK_QUEUE_PREFIX);
  expect(await watched(`prefix=${LOCK_QUEUE_PREFIX}`)).toContain(LOCK_QUEUE_PREFIX);
  await hangUp();
});

it.for(['free', 'handed over'])(
  'a lock that was %s is released if its client hangs up as it wins',
  async (how) => {
    const { js, acquire, abandoned, release, untilPlaces } = setUp();
    const { url, hold } = await otherCoordinator();
    const first = how === 'free' ? undefined : await acquire(0);
    const won = hold();
    const hangUp = abandoned({ id: 'a', url });
    if (first) await untilPlaces(1).then(() => release(first));
    const resume = await won;
    await hangUp();
    await finish(resume);
    expect(await js.has(KEY)).toBe(false);
  },
);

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

it('waiters have a limit that leaves room for watches, and no metric or log line names their lock', async () => {
  const { acquire, release, untilPlaces } = setUp();
  const { url } = await otherCoordinator({ watchesMax: 1 });
  const first = await acquire(0);
  const waiting = acquire(60, { url });
  await untilPlaces(1);
  expect(await acquire(60, { url })).toMatchObject({ status: 429, reason: 'watches' });
  const watch = await fetch(`${url}/v1/watch/kv/settings`);
  await watch.body?.cancel();
  expect(watch.status).toBe(200);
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

it('the right read shows the holder of a lock, and the right write does not', async () => {
  const { acquire, send } = setUp();
  const { url } = await withTokens({ reader: ['read'], writer: ['write'] });
  const { token } = await acquire(0, { headers: { 'circlet-lock-value': '\xc3\xbc %C3%BC+' } });
  expect(await send('GET', '', { url, token: 'reader' })).toEqual({ status: 200, token, value: 'ü ü+' });
  expect((await send('GET', '', { url, token: 'writer' })).status).toBe(403);
});

it.each([
  ['a lone percent sign', 'value', '100%'],
  ['bytes that are not UTF-8', 'value', '%ff'],
  ['3,001 bytes', 'value', `${'%C3%BC'.repeat(1_500)}x`],
  ['a negative number', 'sequence', '-1'],
])('a renewal with %s in its %s is refused', async (_, name, text) => {
  const { acquire, renew } = setUp();
  const refused = await renew(await acquire(0), { headers: { [`circlet-lock-${name}`]: text } });
  expect(refused).toMatchObject({ status: 400, reason: `lock_${name}` });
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
  expect((await waiting).status).toBe(401);
  expect(await js.has(KEY)).toEqual(when !== 'its turn');
});

it.each([
  ['POST', 'wait=61', '5', 'wait'],
  ['POST', '', '0', 'ttl'],
  ['POST', '', '86401', 'ttl'],
  ['PUT', '', '5', 'lease'],
  ['PUT', `lease=${'a'.repeat(32)}-15`, '5', 'ttl'],
  ['DELETE', 'lease=7', '5', 'lease'],
  ['DELETE', '', '5', 'lease'],
])(
  '%s of a lock with the query "%s" and the TTL %s is refused for its %s',
  async (method, query, ttl, reason) => {
    expect(await setUp().send(method, query, { ttl })).toMatchObject({ status: 400, reason });
  },
);

it.each([{ id: 'a', reserve: '0' }, { id: 'a', reserve: '16' }, { reserve: '5' }])(
  'the reservation %j is refused',
  async (options) => {
    expect(await setUp().acquire(0, options)).toMatchObject({ status: 400, reason: 'reserve' });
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

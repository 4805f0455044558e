import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { loseResponse, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { failureOf, newBucket, QUICK_RETRY, range } from '../../testing/helpers.ts';
import { type ConnectOptions, connect, type Lock } from '../index.ts';
import { LOCK_QUEUE_PREFIX } from '../names.ts';

const cluster = await clusterForFile();

/** `near` goes through a proxy that a test can make fail, and `far` is another client of the same bucket. */
async function setUp(options?: Partial<ConnectOptions>) {
  const proxy = await proxyTo(cluster.url);
  const name = newBucket();
  const near = connect({ url: proxy.url, retry: QUICK_RETRY, ...options }).atomic(name);
  return { proxy, name, near, far: connect({ url: cluster.url }).atomic(name) };
}

/** Moves the client's wall clock, as when its machine has slept. The cluster runs in another process. */
function skipMs(ms: number): void {
  const nowMs = Date.now() + ms;
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  vi.setSystemTime(nowMs);
}

it('a lock has one owner at a time, and each owner has a higher token', async () => {
  const name = newBucket();
  const tokens: bigint[] = [];
  await Promise.all(
    range(4).flatMap(() => {
      const locks = connect({ url: cluster.url }).atomic<number>(name);
      return range(3).map(() =>
        locks.withLock('lock', async ({ token }) => {
          tokens.push(token);
          await locks.set('count', ((await locks.get('count')) ?? 0) + 1);
        }),
      );
    }),
  );
  expect(await connect({ url: cluster.url }).atomic(name).get('count')).toBe(12);
  expect(tokens).toEqual([...new Set(tokens)].toSorted((a, b) => Number(a - b)));
});

it('the wait for a held lock ends at waitMs or with the signal', async () => {
  const { near, far } = await setUp();
  const held = await far.lock('k');
  for (const waitMs of [0, 50])
    expect(await failureOf(near.lock('k', { waitMs }))).toMatchObject({ code: 'lock_held', outcome: 'none' });
  expect((await failureOf(near.lock('k', { signal: AbortSignal.timeout(50) }))).code).toBe('aborted');
  expect(await held.release()).toBe(true);
  expect(await held.release()).toBe(true);
  expect(held.signal.reason).toMatchObject({ code: 'lock_released' });
  expect(await (await near.lock('k', { waitMs: 0 })).release()).toBe(true);
});

it('an owner that is cut off is told before the next owner begins, and cannot release its lock', async () => {
  const { near, far, proxy } = await setUp({ retry: false });
  const first = await near.lock('k', { ttlSeconds: 2 });
  const { signal } = first;
  proxy.fault = () => respond(503);
  const second = await far.lock('k');
  expect(signal.reason).toMatchObject({ code: 'lock_lost' });
  expect(second.token).toBeGreaterThan(first.token);
  proxy.fault = () => undefined;
  expect((await failureOf(first.renew())).code).toBe('lock_lost');
  expect(await first.release()).toBe(false);
  expect(await second.release()).toBe(true);
});

it("a lock's signal is aborted right after a pause that outlasted the lease", async () => {
  const lock = await (await setUp()).near.lock('k');
  skipMs(14_000);
  expect(lock.signal.aborted).toBe(true);
});

it('a lock whose response was slow is renewed before it is handed out', async () => {
  const { near, proxy } = await setUp();
  proxy.fault = () => void (proxy.seen.length === 1 && skipMs(14_000));
  const lock = await near.lock('k', { waitMs: 0 });
  expect(lock.signal.aborted).toBe(false);
  await lock.release();
});

it('an owner recognises its own lock after the responses to its claim and its renewal were lost', async () => {
  const { near, far, proxy } = await setUp({ retry: false });
  proxy.failNext('PUT', loseResponse, loseResponse);
  const lock = await near.lock('k', { waitMs: 0 });
  expect((await failureOf(lock.renew())).outcome).toBe('unknown');
  expect(await lock.release()).toBe(true);
  expect(await far.get('k')).toBeUndefined();
});

it('a release that the lease itself repeats reports a lock that was lost before', async () => {
  const { near, far, proxy } = await setUp({ retry: false });
  const lock = await near.lock('k', { ttlSeconds: 600 });
  await far.delete('k');
  proxy.failNext('DELETE', loseResponse);
  expect(await lock.release()).toBe(false);
});

it("a claim whose response was lost does not take another owner's lock for its own", async () => {
  const { near, far, proxy } = await setUp({ retry: false });
  const held = await far.lock('k');
  proxy.failNext('PUT', loseResponse);
  expect((await failureOf(near.lock('k', { waitMs: 0 }))).code).toBe('lock_held');
  expect(await held.release()).toBe(true);
});

it('withLock releases the lock when the work throws', async () => {
  const { near, far } = await setUp();
  await expect(near.withLock('k', () => Promise.reject(new Error('mine')))).rejects.toThrow('mine');
  expect(await far.get('k')).toBeUndefined();
});

it('withLock throws lock_lost if the key was replaced or the lease ran out during the work', async () => {
  const { near, far } = await setUp();
  expect((await failureOf(near.withLock('k', () => far.set('k', 'taken')))).code).toBe('lock_lost');
  expect(await far.get('k')).toBe('taken');
  expect((await failureOf(near.withLock('other', () => skipMs(14_000)))).code).toBe('lock_lost');
});

it.each([
  ['a timer', (signal: AbortSignal) => setTimeout(60_000, undefined, { signal })],
  [
    'a cleanup that fails',
    (signal: AbortSignal) => once(signal, 'abort').then(() => Promise.reject(new Error('mine'))),
  ],
])('withLock throws lock_lost when the loss of the lock makes %s throw', async (_what, work) => {
  const { near, far } = await setUp();
  const running = near.withLock('k', async (lock) => {
    const working = work(lock.signal);
    await far.delete('k');
    await Promise.all([working, lock.renew().catch(() => undefined)]);
  });
  expect((await failureOf(running)).code).toBe('lock_lost');
});

it('withLock returns the result of finished work if the release fails, and releases the lock later', async () => {
  const { near, far, proxy } = await setUp();
  proxy.fault = ({ method }) => (method === 'DELETE' ? respond(404) : undefined);
  const caller = new AbortController();
  const work = () => {
    caller.abort();
    return 'done';
  };
  expect(await near.withLock('k', work, { ttlSeconds: 600, signal: caller.signal })).toBe('done');
  proxy.fault = () => undefined;
  await expect.poll(() => far.has('k')).toBe(false);
});

it.each([200, 302, 400, 403, 404, 412, 500])(
  'taking and releasing a lock outlast a %i from a proxy',
  async (status) => {
    const { near, far, proxy } = await setUp({ retry: false });
    let faults = 3;
    proxy.fault = () => (faults-- > 0 ? respond(status) : undefined);
    const lock = await near.lock('k');
    faults = 3;
    expect(await lock.release()).toBe(true);
    expect(await far.has('k')).toBe(false);
  },
);

it.each([
  [401, 'not a coordinator'],
  [404, 'Check that the URL'],
])(
  'a wait for a lock warns once if a proxy keeps responding with %i, and goes on',
  async (status, advice) => {
    const { near, proxy } = await setUp({ retry: false });
    using warn = vi.spyOn(console, 'warn').mockReturnValue();
    const now = performance.now.bind(performance);
    // Each response seems to take two seconds.
    using _ = vi.spyOn(performance, 'now').mockImplementation(() => now() + 2_000 * proxy.seen.length);
    proxy.fault = () => (proxy.seen.length <= 6 ? respond(status) : undefined);
    expect(await near.withLock('k', () => 'done', { ttlSeconds: 600 })).toBe('done');
    expect(warn.mock.calls).toEqual([[expect.stringContaining(advice)]]);
  },
);

it('a release whose response was lost does not report the lock as lost', async () => {
  const { near, proxy } = await setUp({ retry: false });
  proxy.failNext('DELETE', loseResponse);
  expect(await (await near.lock('k')).release()).toBe(true);
});

it('await using releases a lock, and throws lock_lost unless the owner has learnt of the loss from release', async () => {
  const { near, far } = await setUp();
  const hold = async (work: (lock: Lock) => Promise<unknown>) => {
    await using lock = await near.lock('k', { waitMs: 0 });
    await work(lock);
  };
  await hold(() => far.get('k'));
  expect((await failureOf(hold(() => far.delete('k')))).code).toBe('lock_lost');
  await hold(async (lock) => {
    expect(await far.delete('k')).toBe(true);
    expect(await lock.release()).toBe(false);
  });
});

it('an uncontended lock takes two requests', async () => {
  const { near, proxy } = await setUp();
  await near.withLock('k', () => undefined);
  expect(proxy.seen.map(({ method }) => method)).toEqual(['POST', 'DELETE']);
});

it('waiters take no place in the pool of connections, and one that gives up leaves the queue', async () => {
  const { near, far, proxy } = await setUp({ maxConnections: 1 });
  await using _ = await far.lock('k');
  const caller = new AbortController();
  const failures = range(3).map(() => failureOf(near.lock('k', { signal: caller.signal })));
  const places = async () =>
    Object.values((await near.get(`${LOCK_QUEUE_PREFIX}k`)) ?? {}).filter(Number).length;
  await expect.poll(places).toBe(3);
  caller.abort();
  for (const failure of failures) expect(await failure).toMatchObject({ code: 'aborted', outcome: 'none' });
  expect(proxy.seen.filter(({ method }) => method === 'DELETE')).toHaveLength(3);
  expect(await places()).toBe(0);
});

it('a call that gives up releases a lock whose response it has not received', async () => {
  const { near, far, proxy } = await setUp();
  const caller = new AbortController();
  proxy.next((forward) => forward().finally(() => caller.abort()));
  const failure = await failureOf(near.lock('k', { signal: caller.signal }));
  expect(failure).toMatchObject({ code: 'aborted', outcome: 'none' });
  expect(await far.has('k')).toBe(false);
});

it('a lock whose key holds other data is held until the data is deleted', async () => {
  const { near, far } = await setUp();
  await far.set('k', 'data');
  expect((await failureOf(near.lock('k', { waitMs: 50 }))).code).toBe('lock_held');
  const waiting = near.withLock('k', () => 'done');
  await far.delete('k');
  expect(await waiting).toBe('done');
});

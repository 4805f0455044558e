import { setTimeout as delay } from 'node:timers/promises';
import {
  afterForwarding,
  cutResponse,
  edit,
  type Fault,
  type FaultProxy,
  loseResponse,
  respond,
  silence,
  withHeaders,
} from '@circlet/cluster/testing/fault-proxy.ts';
import { RandomFaults } from '@circlet/cluster/testing/random-faults.ts';
import type { Relay } from '@circlet/cluster/testing/relay.ts';
import type { Circlet } from 'circlet/client';
import { expect, vi } from 'vitest';
import { range } from '../../client/testing/helpers.ts';
import type { Command, Running } from './driver.ts';

/** A scenario has a bucket and a client of its own. Its commands go through `proxy`, and name the key `k` by default. */
export interface Stage {
  readonly call: (op: Command['op'], given?: Partial<Command>) => Promise<unknown>;
  readonly begin: (op: Command['op'], given?: Partial<Command>) => Running;
  readonly proxy: FaultProxy;
  readonly newProxy: () => Promise<FaultProxy>;
  /** A relay in front of `proxy`. */
  readonly newRelay: () => Promise<Relay>;
  /** A JavaScript client that bypasses the proxy. */
  readonly direct: Circlet;
  readonly bucket: string;
  /** A cluster that has lost three of its five nodes. */
  readonly brokenUrl: string;
  /** The options for a call whose every attempt fails, so that it ends with the error of an attempt. */
  readonly inVain: Partial<Command>;
}

/** The keys of the bucket `listed`, which fill more than a page. */
export const LISTED_KEYS = range(1005).map((i) => `day ${1000 + i}`);

export const ATOMIC = { atomic: true };
export const ONE = { atomic: true, value: 1 };
export const ODD_KEY = 'a b+c/../%2F?#&=ü\u2028\u0085😀';
export const problem = (status: number, code: string, fields: object): Fault =>
  respond(
    status,
    { type: `urn:circlet:problem:${code}`, code, status, detail: 'Made up.', ...fields },
    { 'content-type': 'application/problem+json', 'circlet-trace-id': '1' },
  );
export const FORBIDDEN = problem(403, 'forbidden', { outcome: 'none' });
/** The refusal of a patch through a handle with a schema. */
export const NO_VALUE = {
  code: 'precondition_failed',
  unknown: false,
  message: expect.stringMatching(/schema|codec|requires fields/),
};
/** A get to which only `got` owners replied. */
const unanswered = (got: number, fields?: object): Fault =>
  problem(504, 'timeout', { need: 2, got, ...fields });

/** Fails every read without `r=1`, as a coordinator does that reaches only one owner. */
function loseOwners(proxy: FaultProxy): void {
  const fields = { need: 2, got: 1, ownersDown: true };
  const result = { status: 503, problem: { code: 'quorum_unavailable', ...fields } };
  const failBatch = edit(({ results }: { results: unknown[] }) => ({ results: results.map(() => result) }));
  proxy.fault = ({ method, query }) => {
    if (query.get('r') === '1') return undefined;
    return method === 'GET' ? problem(503, 'quorum_unavailable', fields) : failBatch;
  };
}

export const soon = (check: () => unknown) => vi.waitFor(check, { timeout: 40_000, interval: 20 });
const untilCurrent = (watch: Running) => soon(() => expect(watch.current).toBe(true));
export const untilEvent = (running: Running, event: unknown) =>
  soon(() => expect(running.events).toContainEqual(event));
export const expectFailure = (call: Promise<unknown>, error: object) =>
  expect(call).rejects.toMatchObject(error);

export async function tokenOf(lock: Running): Promise<bigint> {
  await Promise.race([lock.done, untilEvent(lock, expect.any(String))]);
  return BigInt(lock.events[0] as string);
}

/** Keeps a watch away while `work` runs. */
export async function whileAway(proxy: FaultProxy, work: () => Promise<unknown>): Promise<void> {
  proxy.fault = () => respond(404);
  proxy.cut();
  await work();
  proxy.next();
}

/** Gives the scenario's client ten idle connections through a relay. */
async function withIdleConnections({ call, proxy, newRelay }: Stage): Promise<Relay> {
  const relay = await newRelay();
  const allArrived = Promise.withResolvers<undefined>();
  proxy.fault = () => {
    if (proxy.seen.length === 10) allArrived.resolve(undefined);
    return allArrived.promise;
  };
  await Promise.all(range(10).map(() => call('get', { urls: [relay.url] })));
  return relay;
}

/** Counts the requests that wait for a lock. */
function countWaits(proxy: FaultProxy): { now: number; most: number } {
  const waits = { now: 0, most: 0 };
  const counted: Fault = (forward) => {
    waits.now++;
    waits.most = Math.max(waits.most, waits.now);
    return forward().finally(() => waits.now--);
  };
  proxy.fault = ({ query }) => (Number(query.get('wait')) > 0 ? counted : undefined);
  return waits;
}

/** What every client must do. Those that mostly wait come first. */
export const SCENARIOS: Record<string, (stage: Stage) => Promise<void>> = {
  async 'a watch leaves a stream that has fallen silent, and reconnects over a new connection'(stage) {
    const relay = await withIdleConnections(stage);
    const watch = stage.begin('watch');
    await untilCurrent(watch);
    relay.silence();
    await stage.direct.bucket(stage.bucket).set('k', 1);
    await untilEvent(watch, ['set', 'k', 1]);
    expect(relay.deadUsed).toBe(0);
  },

  async 'after a dead connection, a retry takes a new one'(stage) {
    const relay = await withIdleConnections(stage);
    relay.silence();
    expect(await stage.call('increment', ONE)).toBe(1);
    expect(relay.deadUsed).toBe(1);
  },

  async 'after a dead connection has used up a deadline, the next call takes a new one'(stage) {
    const relay = await withIdleConnections(stage);
    relay.silence();
    await expectFailure(stage.call('get', { deadline: 0.5 }), { unknown: false });
    expect(await stage.call('get')).toBeNull();
    expect(relay.deadUsed).toBe(1);
  },

  async 'after a dead connection, a lock is renewed over a new one'(stage) {
    const relay = await withIdleConnections(stage);
    const lock = stage.begin('lock', { atomic: true, ttl: 9 });
    await tokenOf(lock);
    relay.silence();
    await soon(() => expect(stage.proxy.sent('PUT').length).toBeGreaterThan(2));
    await Promise.all([stage.call('unlock'), lock.done]);
    expect(relay.deadUsed).toBeLessThanOrEqual(1);
  },

  async 'a replace or a touch is not repeated while a coordinator may still be working on it'({
    call,
    proxy,
    newProxy,
  }) {
    const proxies = [proxy, await newProxy()];
    const slow: Fault = (forward) => delay(2_000).then(forward);
    for (const each of proxies) each.fault = () => slow;
    await call('set', { value: 1, replace: true, urls: proxies.map(({ url }) => url) });
    await call('touch', { ttl: 60 });
    expect(proxies.flatMap(({ seen }) => seen)).toHaveLength(2);
  },

  async "a proxy's response is never taken for a coordinator's"({ call, newProxy }) {
    // A server of Node accepts one connection in each turn of its event loop, and other tests make those turns
    // long. With one proxy for all 40 calls, the last would reach its deadline before its first response.
    const expectRefused = async (status: number) => {
      const proxy = await newProxy();
      proxy.fault = () => respond(status, { message: 'No backend.' }, { location: '/login' });
      const own = { client: proxy.url, urls: [proxy.url] };
      await Promise.all(
        (['get', 'has', 'holder', 'set', 'touch'] as const).map((op) =>
          expectFailure(call(op, { ...ONE, ...own, key: op, ...(op === 'touch' && { ttl: 9 }) }), {
            code: expect.stringMatching(/unexpected_response|http_/),
          }),
        ),
      );
      await call('close', own);
      expect(proxy.seen.map(({ path }) => path)).not.toContain('/login');
    };
    await Promise.all([200, 204, 300, 302, 304, 307, 404, 412].map(expectRefused));
  },

  async 'an update never takes a read that met silence for a missing value'({ call, proxy, inVain }) {
    await call('set', { value: [1] });
    proxy.failNext('GET', unanswered(0), unanswered(1), unanswered(0));
    expect(await call('add', { merge: true, value: [2] })).toEqual([1, 2]);
    proxy.fault = ({ method }) => (method === 'GET' ? unanswered(0) : undefined);
    await expectFailure(call('add', { ...inVain, merge: true, value: [3] }), {
      code: 'timeout',
      unknown: false,
    });
    expect(proxy.sent('PUT')).toHaveLength(2);
    expect(proxy.sent('GET').filter(({ query }) => query.size > 0)).toEqual([]);
  },

  async 'without a read quorum, an update with a merge writes and a listing fails'({
    call,
    proxy,
    brokenUrl,
    inVain,
  }) {
    proxy.target = brokenUrl;
    const added = await Promise.all(
      range(20).map((i) => call('add', { key: `k${i}`, merge: true, value: [i] })),
    );
    expect(added).toEqual(range(20).map((i) => [i]));
    await expectFailure(call('keys', inVain), { code: 'incomplete_listing' });
  },

  async 'without a read quorum, an update with a merge keeps the expiry'({ call, proxy, brokenUrl }) {
    proxy.target = brokenUrl;
    const updateTwice = async (key: string) => {
      await call('add', { key, merge: true, value: [1], ttl: 1000 });
      expect(await call('add', { key, merge: true, value: [2] })).toEqual([1, 2]);
      expect(await call('ttl', { key, merge: true })).toBeCloseTo(1000, -3);
    };
    await Promise.all(range(20).map((i) => updateTwice(`k${i}`)));
  },

  async 'a counter, a watch and a wait for a lock are right after random faults'({
    call,
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const faults = new RandomFaults(proxy, 3);
    const watch = begin('watch', { atomic: true, range: { key: 'k' } });
    await untilCurrent(watch);
    const owner = await direct.atomic(bucket).lock('lock');
    const lock = begin('lock', { atomic: true, key: 'lock' });
    const tally = { applied: 0, unknown: 0, isCalm: false };
    const count = async (): Promise<void> => {
      while (!tally.isCalm)
        await call('increment', { ...ONE, deadline: 0.5 }).then(
          () => tally.applied++,
          (error: { unknown: boolean }) => (tally.unknown += Number(error.unknown)),
        );
    };
    await Promise.all([count(), count(), faults.run(700).then(() => (tally.isCalm = true))]);
    expect(lock.events).toEqual([]);
    await owner.release();
    expect(await tokenOf(lock)).toBeGreaterThan(owner.token);
    await Promise.all([call('unlock'), lock.done]);
    const sum = Number(await call('increment', ONE));
    expect(sum).toBeGreaterThan(tally.applied);
    expect(sum).toBeLessThanOrEqual(tally.applied + tally.unknown + 1);
    await untilEvent(watch, ['set', 'k', sum]);
  },

  async 'a lock renews itself past a hung request, and tells when it is cut off'({
    call,
    begin,
    proxy,
    direct,
    bucket,
  }) {
    // After the hung renewal, a quarter of the lease is left for the retry, which a busy machine can delay by seconds.
    const lock = begin('lock', { atomic: true, ttl: 15 });
    await tokenOf(lock);
    proxy.next(silence);
    await expectFailure(direct.atomic(bucket).lock('k', { waitMs: 15_500 }), { code: 'lock_held' });
    expect(lock.events).toHaveLength(1);
    proxy.fault = () => respond(200, {});
    await untilEvent(lock, 'lost');
    proxy.next();
    await call('unlock');
    await expectFailure(lock.done, { code: 'lock_lost' });
  },

  async 'a lock that was taken over is lost, and its release spares the new owner'({
    call,
    begin,
    direct,
    bucket,
  }) {
    const lock = begin('lock', ATOMIC);
    await tokenOf(lock);
    await direct.atomic(bucket).delete('k');
    const owner = await direct.atomic(bucket).lock('k');
    await call('unlock');
    await expectFailure(lock.done, { code: 'lock_lost' });
    await expectFailure(call('lock', { atomic: true, wait: 0 }), { code: 'lock_held' });
    expect(await owner.release()).toBe(true);
  },

  async 'a release that a proxy repeats unseen succeeds, and spares the next owner'({
    call,
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const lock = begin('lock', { atomic: true, ttl: 600 });
    await tokenOf(lock);
    const next = direct.atomic(bucket).lock('k');
    proxy.failNext('DELETE', async (forward) => {
      await forward();
      await next;
      return await forward();
    });
    await call('unlock');
    expect(await lock.done).toBeNull();
    expect(await (await next).release()).toBe(true);
  },

  async 'a lock that was taken over is lost, also if the response to its release is lost'({
    call,
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const lock = begin('lock', { atomic: true, ttl: 600 });
    await tokenOf(lock);
    await direct.atomic(bucket).delete('k');
    await direct.atomic(bucket).withLock('k', () => undefined);
    proxy.failNext('DELETE', loseResponse);
    await Promise.all([call('unlock'), expectFailure(lock.done, { code: 'lock_lost' })]);
  },

  async 'a lock whose lease ended before its response arrived is not used'({
    call,
    begin,
    proxy,
    direct,
    bucket,
  }) {
    let rival = 0n;
    proxy.next((forward) =>
      forward().finally(() => direct.atomic(bucket).withLock('k', ({ token }) => void (rival = token))),
    );
    const lock = begin('lock', { atomic: true, ttl: 3 });
    expect(await tokenOf(lock)).toBeGreaterThan(rival);
    await Promise.all([call('unlock'), lock.done]);
  },

  async 'a waiter that has given up leaves the lock free'({ call, direct, bucket }) {
    const locks = direct.atomic(bucket);
    await locks.withLock('k', () =>
      expectFailure(call('lock', { atomic: true, ttl: 600, wait: 3 }), { code: 'lock_held' }),
    );
    expect(await locks.withLock('k', () => 'free', { waitMs: 30_000 })).toBe('free');
  },

  async 'a waiter accepts a short lease, and extends it before it works'({
    call,
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const locks = direct.atomic(bucket);
    // A driver that is still starting could miss the whole lease.
    await call('has');
    await locks.lock('k', { ttlSeconds: 4, renew: false });
    const lock = begin('lock', { atomic: true, ttl: 600 });
    await tokenOf(lock);
    expect(proxy.seen.at(-1)?.method).toBe('PUT');
    expect((await locks.getEntry('k'))?.ttlSeconds).toBeGreaterThan(500);
    await Promise.all([call('unlock'), lock.done]);
  },

  async 'a call that fails releases the lock that its unanswered request has won'({
    call,
    proxy,
    direct,
    bucket,
  }) {
    proxy.fault = ({ method }) => (method === 'POST' ? loseResponse : undefined);
    await expect(call('lock', { atomic: true, ttl: 600, wait: 1 })).rejects.toBeDefined();
    expect(await direct.atomic(bucket).withLock('k', () => 'free', { waitMs: 30_000 })).toBe('free');
  },

  async 'odd keys and JSON are stored as JavaScript stores them'({ call, direct, bucket }) {
    const value = { a: [1, 2.5, null, true], b: '<Grüße> 😀\n' };
    await call('set', { key: ODD_KEY, value });
    expect(await direct.bucket(bucket, { format: 'text' }).get(ODD_KEY)).toBe(JSON.stringify(value));
    expect(await call('items', { range: { prefix: ODD_KEY } })).toEqual([[ODD_KEY, value]]);
    for (const key of ['', '.', '..', 'a\0'])
      await expectFailure(call('get', { key }), { code: 'invalid_key' });
    await direct.raw.put(bucket, 'k', '1 and more');
    await expectFailure(call('get'), { code: 'invalid_value' });
  },

  async 'an update keeps long numbers, the content type, metadata and the expiry'({ call, direct, bucket }) {
    const [text, kept] = [
      '{"id":9007199254740993}',
      { contentType: 'application/ld+json', meta: { city: 'Zürich' } },
    ];
    for (const atomic of [false, true]) {
      await direct.raw.put(bucket, 'k', text, { ...kept, atomic, ttlSeconds: 1000 });
      await call('rewrite', { atomic });
      const { siblings } = await direct.raw.get(bucket, 'k', { atomic });
      expect(siblings).toMatchObject([{ ...kept, ttlSeconds: expect.closeTo(1000, -2) }]);
      expect(new TextDecoder().decode(siblings[0]?.value)).toBe(text);
    }
  },

  async 'a long integer is read and written with all its digits'({ call, direct, bucket }) {
    for (const atomic of [false, true])
      for (const id of [
        2n ** 53n,
        2n ** 53n + 1n,
        1234567890123456789n,
        -(2n ** 63n),
        2n ** 64n,
        10n ** 30n + 1n,
      ]) {
        const key = String(id);
        await direct.raw.put(bucket, key, `{"id":${id}}`, { atomic });
        expect(await call('nextId', { atomic, key })).toBe(String(id + 1n));
        const { siblings } = await direct.raw.get(bucket, key, { atomic });
        expect(new TextDecoder().decode(siblings[0]?.value)).toBe(`{"id":${id + 1n}}`);
      }
  },

  async 'a read that omits siblings fails, and an update works through them'({
    call,
    proxy,
    direct,
    bucket,
  }) {
    for (const value of ['[1]', '[2]']) await direct.raw.put(bucket, 'k', value);
    const omitting = withHeaders({ 'circlet-siblings-omitted': '1' });
    proxy.next(omitting, (forward) => omitting(forward).finally(() => direct.raw.put(bucket, 'k', '[3]')));
    await expectFailure(call('get', { merge: true }), { code: 'incomplete_siblings' });
    expect(await call('add', { merge: true, value: [4] })).toEqual([1, 2, 3, 4]);
  },

  async 'concurrent updates of one client lose nothing and leave no siblings'({ call }) {
    await Promise.all(range(10).map((i) => call('add', { value: [i] })));
    expect(await call('get')).toEqual(range(10));
  },

  async 'concurrent increments count once each under lost responses, with few writer names'({ call, proxy }) {
    proxy.next(...range(40).map((i) => [loseResponse, cutResponse, afterForwarding(respond(502))][i % 10]));
    const sums = await Promise.all(range(40).map(() => call('increment', ONE)));
    expect(new Set(sums)).toEqual(new Set(range(41).slice(1)));
    expect(new Set(proxy.seen.map(({ headers }) => headers['idempotency-key'])).size).toBeLessThanOrEqual(8);
    await expectFailure(call('increment', { ...ONE, max: 40 }), { code: 'out_of_range', unknown: false });
  },

  async 'a retried set or delete does not undo a later write'({ call, proxy, direct, bucket }) {
    for (const [op, method] of [
      ['set', 'PUT'],
      ['delete', 'DELETE'],
    ] as const) {
      proxy.failNext(method, (forward) =>
        loseResponse(forward).finally(() => direct.bucket(bucket).set('k', op)),
      );
      await call(op, { value: 'earlier' });
      expect(await call('get')).toBe(op);
    }
    // JavaScript sends a context instead of `replace`.
    const [first, retry] = proxy.sent('PUT');
    expect(first?.headers['circlet-retry']).toBeUndefined();
    expect(retry?.headers['circlet-retry']).toBe(retry?.query.has('replace') ? 'true' : undefined);
  },

  async 'an ordinary key refuses every condition, and points to atomic keys'({ call, proxy }) {
    const refusal = { code: 'invalid_parameter', unknown: false, message: expect.stringMatching(/atomic/i) };
    for (const condition of ['absent', 'exists', '"tag"', '1'])
      await expectFailure(call('set', { value: 1, if: condition }), refusal);
    expect(proxy.seen).toEqual([]);
  },

  async 'an error says whether the outcome is unknown, and names no key or token'({ call, proxy }) {
    const given = { ...ONE, key: 'secret' };
    const message = expect.not.stringContaining('secret');
    proxy.next(FORBIDDEN, loseResponse, FORBIDDEN);
    await expectFailure(call('increment', given), { code: 'forbidden', unknown: false });
    await expectFailure(call('increment', given), { code: 'forbidden', unknown: true });
    proxy.fault = () => silence;
    await Promise.all([
      expectFailure(call('increment', { ...given, deadline: 2 }), { unknown: true, message }),
      expectFailure(call('add', { ...given, key: 'secret too', deadline: 2 }), { unknown: false, message }),
    ]);
  },

  async 'a waiter and a follower outlast a token that ends during a wait, but not one that is refused again'({
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const unauthorized = problem(401, 'unauthorized', {});
    await using _ = await direct.atomic(bucket).lock('k', { ttlSeconds: 600 });
    for (const op of ['turn', 'watchHolder'] as const) {
      let waits = 0;
      proxy.fault = ({ query }) => {
        const isWait = Number(query.get('wait')) > 0;
        if (isWait) waits++;
        return isWait || waits >= 3 ? unauthorized : undefined;
      };
      await expectFailure(begin(op, ATOMIC).done, { code: 'unauthorized' });
      expect(waits).toBe(3);
    }
  },

  async 'a URL with a wrong path is an error, not a missing key'({ call, proxy }) {
    for (const op of ['get', 'watch'] as const)
      await expectFailure(call(op, { urls: [`${proxy.url}/v1`] }), {
        code: expect.stringMatching(/not_found|no_route/),
      });
  },

  async 'a call passes a hung URL, and later calls avoid it'({ call, proxy, newProxy }) {
    const proxies = [proxy, await newProxy()];
    let hung: FaultProxy | undefined;
    for (const each of proxies)
      each.fault = () => {
        hung ??= each;
        return hung === each ? afterForwarding(silence) : undefined;
      };
    for (const sum of [1, 2, 3])
      expect(await call('increment', { ...ONE, urls: proxies.map(({ url }) => url) })).toBe(sum);
    expect(hung?.seen.length).toBeLessThan(3);
  },

  async 'an update with a merge asks one owner if the others are down, and starts anew if all are'({
    call,
    proxy,
  }) {
    await call('set', { value: [1] });
    proxy.failNext('GET', unanswered(1, { ownersDown: true }), unanswered(0));
    expect(await call('add', { merge: true, value: [2] })).toEqual([1, 2]);
    expect(proxy.sent('GET').at(-1)?.query.get('r')).toBe('1');
    proxy.failNext('GET', unanswered(0, { ownersDown: true }));
    expect(await call('add', { merge: true, value: [3] })).toEqual([3]);
    expect(await call('get', { merge: true })).toEqual([1, 2, 3]);
  },

  async 'an update with a merge keeps the expiry while only one owner answers reads'({ call, proxy }) {
    await call('set', { value: [1], ttl: 1000 });
    // The coordinator reads the key for a put that keeps the expiry.
    proxy.fault = ({ method, query, headers }) => {
      const reads = method === 'GET' || headers['circlet-ttl']?.includes('keep');
      return reads && query.get('r') !== '1' ? unanswered(1, { ownersDown: true }) : undefined;
    };
    expect(await call('add', { merge: true, value: [2] })).toEqual([1, 2]);
    expect(await call('ttl', { merge: true })).toBeCloseTo(1000, -3);
  },

  async 'a read with a merge asks one replica if the other owners are down, but takes only a value from it'({
    call,
    proxy,
  }) {
    await call('set', { value: [1], ttl: 1000 });
    loseOwners(proxy);
    const reads = ['get', 'ttl', 'has', 'getMany'] as const;
    const results = await Promise.all(reads.map((op) => call(op, { merge: true, keys: ['k'] })));
    expect(results).toEqual([[1], expect.closeTo(1000, -3), true, { k: [1] }]);
    // No read was repeated first.
    expect(proxy.sent('GET').filter(({ query }) => !query.has('r')).length).toBeLessThanOrEqual(reads.length);
    for (const op of reads)
      await expectFailure(call(op, { merge: true, key: 'other', keys: ['k', 'other'] }), {
        message: expect.stringContaining('quorum_unavailable'),
      });
  },

  async 'a read without a merge or with a quorum does not settle for one replica, nor does a delete'({
    call,
    proxy,
    inVain,
  }) {
    await call('set', { value: [1] });
    loseOwners(proxy);
    const quorums = [{ r: 'all' }, { pr: 'one' }, { sloppy: false }] as const;
    const calls = [
      call('get', inVain),
      call('has', inVain),
      call('delete', { ...inVain, merge: true }),
      ...quorums.map((quorum) => call('get', { ...inVain, merge: true, quorum })),
    ];
    await Promise.all(calls.map((each) => expectFailure(each, { code: 'quorum_unavailable' })));
    expect(proxy.seen.filter(({ query }) => query.get('r') === '1')).toEqual([]);
  },

  async 'a listing requests an incomplete page again'({ call, proxy, bucket }) {
    await call('set', { value: 1 });
    const page = { bucket, keys: [], cursor: null, complete: false, missing: [0] };
    proxy.failNext(
      'GET',
      respond(200, page, { 'circlet-trace-id': '1' }),
      problem(503, 'incomplete_listing', {}),
    );
    expect(await call('keys')).toEqual(['k']);
  },

  async 'a watch takes long lines and bad values, resumes, and ends on a final refusal'({
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const long = 'x'.repeat(400_000);
    await direct.bucket(bucket).set(ODD_KEY, long);
    await direct.raw.put(bucket, 'a bad one', 'no JSON');
    const watch = begin('watch', { range: { prefix: 'a b' } });
    await untilEvent(watch, ['set', ODD_KEY, long]);
    await untilEvent(watch, ['error', 'a bad one', null]);
    await untilCurrent(watch);
    await whileAway(proxy, () => direct.bucket(bucket).delete(ODD_KEY));
    await untilEvent(watch, ['delete', ODD_KEY, null]);
    expect(proxy.seen.at(-1)?.query.has('cursor')).toBe(true);
    proxy.next(respond(403), respond(200), FORBIDDEN);
    proxy.cut();
    await expectFailure(watch.done, { code: 'forbidden' });
  },

  async 'after a reset, a watch reports only what differs'({ begin, proxy, direct, bucket }) {
    const keys = direct.bucket(bucket);
    const other = await cursorOfAnotherWatch(direct);
    for (const key of ['same', 'gone']) await keys.set(key, 1);
    const watch = begin('watch');
    await untilCurrent(watch);
    await whileAway(proxy, async () => {
      watch.events.length = 0;
      await Promise.all([keys.delete('gone'), keys.set('new', 2)]);
    });
    proxy.fault = ({ headers }) => void (headers['last-event-id'] = other);
    await untilEvent(watch, ['delete', 'gone', null]);
    expect(watch.events).toEqual([
      ['set', 'new', 2],
      ['delete', 'gone', null],
    ]);
  },

  async 'a watch reports the expiry of a value that it got before it reconnected'({
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const watch = begin('watch');
    await untilCurrent(watch);
    await direct.bucket(bucket).set('k', 1, { ttlSeconds: 3 });
    await untilEvent(watch, ['set', 'k', 1]);
    await direct.bucket(bucket).set('later', 1);
    await untilEvent(watch, ['set', 'later', 1]);
    proxy.cut();
    await untilEvent(watch, ['delete', 'k', null]);
  },
};

/** These run after the others, whose short leases their load could end. */
export const CROWDS: typeof SCENARIOS = {
  async 'many calls for a lock take 16 connections, and keep their time limits and their turns'({
    call,
    proxy,
    direct,
    bucket,
  }) {
    const locks = direct.atomic(bucket);
    const untilPlaces = (count: number) =>
      soon(async () =>
        expect(Object.keys((await locks.get('.circlet-lock-queue:k')) ?? {})).toHaveLength(count),
      );
    const waits = countWaits(proxy);
    const owner = await locks.lock('k', { ttlSeconds: 600 });
    const earlier = range(24).map(() => call('turn', ATOMIC));
    await untilPlaces(24);
    const later = locks.withLock('k', ({ token }) => token);
    await untilPlaces(25);
    await expectFailure(call('lock', { atomic: true, wait: 3 }), { code: 'lock_held' });
    await owner.release();
    const [tokens, laterToken] = await Promise.all([Promise.all(earlier), later]);
    // On a busy machine, a call can miss its turn between two of its requests.
    expect(tokens.filter((token) => BigInt(token as string) < laterToken).length).toBeGreaterThan(16);
    expect(waits.most).toBe(16);
  },

  async 'calls for many held locks take 64 connections, and keep no call from a lock that becomes free'({
    call,
    proxy,
    direct,
    bucket,
  }) {
    // The proxy plays the owners of these locks, and their waits last until the end.
    const waits = new Set<string>();
    const ending = Promise.withResolvers<Fault>();
    proxy.fault = ({ path, query, method }) => {
      if (!path.includes('/busy') || method !== 'POST') return undefined;
      if (!Number(query.get('wait'))) return problem(409, 'lock_held', { outcome: 'none' });
      waits.add(path);
      return ending.promise;
    };
    const owner = await direct.atomic(bucket).lock('k', { ttlSeconds: 600 });
    const busy = range(64).map((i) => call('turn', { atomic: true, key: `busy${i}` }));
    await soon(() => expect(waits.size).toBe(64));
    const turn = call('turn', ATOMIC);
    const tries = () => proxy.sent('POST').filter(({ path }) => path.endsWith('/k'));
    await soon(() => expect(tries().length).toBeGreaterThan(1));
    expect(Number(tries()[1]?.query.get('wait'))).toBe(0);
    await owner.release();
    expect(BigInt((await turn) as string)).toBeGreaterThan(owner.token);
    proxy.fault = () => FORBIDDEN;
    ending.resolve(FORBIDDEN);
    for (const each of busy) await expectFailure(each, { code: 'forbidden' });
  },
};

async function cursorOfAnotherWatch(direct: Circlet): Promise<string> {
  for await (const event of direct.raw.watch('another'))
    if (event.type === 'cursor' && event.cursor) return event.cursor;
  throw new Error('the watch has ended');
}

import { inspect } from 'node:util';
import { deadUrl } from '@circlet/cluster/testing/fault-proxy.ts';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { all, failureOf, QUICK_RETRY } from '../../testing/helpers.ts';
import { change, cursor, event, RESET, SYNCED, scriptedWatch } from '../../testing/scripted-watch.ts';
import { type ConnectOptions, connect, type MirrorStatus, type WatchStatus } from '../index.ts';

afterEach(() => void vi.useRealTimers());
const fakeTimers = () => vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date', 'performance'] });

function client(url: ConnectOptions['url'], options?: Partial<ConnectOptions>) {
  const circlet = connect({ url, retry: QUICK_RETRY, ...options });
  onTestFinished(() => circlet.close());
  return circlet;
}

async function take<T>(items: AsyncIterator<T>, count: number): Promise<T[]> {
  const taken: T[] = [];
  while (taken.length < count) taken.push((await items.next()).value);
  return taken;
}

const START = [RESET, change('a', 1), SYNCED, cursor('c1')];

describe.each([
  ['node:http', {}],
  ['fetch', { fetch }],
])('a watch over %s', (_, transport) => {
  it('a watch resumes from its cursor with a fresh token, through more failures than a read takes', async () => {
    const expired = event('error', { status: 401, code: 'unauthenticated' });
    const outage = Array.from({ length: 10 }, () => 503);
    const server = await scriptedWatch([...START, event('new', {}), expired, null], ...outage, [
      change('a', 2),
    ]);
    let tokens = 0;
    const token = () => (++tokens === 3 ? Promise.reject(new Error('no provider')) : `t${tokens}`);
    const changes = client(server.url, { ...transport, token })
      .bucket('b')
      .watch({ prefix: 'a b' });
    expect(await take(changes, 2)).toMatchObject([{ value: 1 }, { value: 2 }]);
    expect(server.requests.at(-1)).toMatchObject({
      url: '/v1/watch/kv/b?prefix=a%20b&cursor=c1',
      headers: { authorization: 'Bearer t13' },
    });
  });

  it.each(['signal', 'break', 'close'])('a watch ends quietly and hangs up on %s', async (how) => {
    const server = await scriptedWatch(START);
    const circlet = client(server.url, transport);
    const stop = new AbortController();
    for await (const { key } of circlet.bucket('b').watch({ signal: stop.signal })) {
      expect(key).toBe('a');
      expect(server.isOpen()).toBe(true);
      if (how === 'break') break;
      setImmediate(() => (how === 'close' ? circlet.close() : stop.abort()));
    }
    await expect.poll(() => server.isOpen()).toBe(false);
  });

  it('a watch leaves a coordinator that misses its heartbeats, but not because its consumer is slow', async () => {
    const [frozen, healthy] = [await scriptedWatch(START), await scriptedWatch([change('a', 3)])];
    fakeTimers();
    const events = client([frozen.url, healthy.url], transport).raw.watch('b');
    await take(events, START.length);
    await vi.advanceTimersByTimeAsync(60_000);
    frozen.send(change('a', 2));
    expect(await take(events, 1)).toMatchObject([{ type: 'change' }]);
    const next = events.next();
    await vi.advanceTimersByTimeAsync(12_000);
    expect((await next).value).toMatchObject({ error: { message: expect.stringContaining('no heartbeat') } });
    vi.useRealTimers();
    expect(await take(events, 1)).toMatchObject([{ type: 'change' }]);
    expect(healthy.requests.map(({ url }) => url)).toEqual(['/v1/watch/kv/b?cursor=c1']);
  });
});

describe('the failures of a watch', () => {
  it('a watch passes over URLs that are dead or lack watches', async () => {
    const urls = [await deadUrl(), (await scriptedWatch(404)).url, (await scriptedWatch(START)).url];
    expect(await take(client(urls, { retry: false }).bucket('b').watch(), 1)).toMatchObject([{ value: 1 }]);
  });

  it('a watch throws if it never connects, or if the server is no coordinator', async () => {
    const codeAt = async (url: string) => (await failureOf(all(client(url).bucket('b').watch()))).code;
    expect(await codeAt(await deadUrl())).toBe('unreachable');
    expect(await codeAt((await scriptedWatch(200)).url)).toBe('unexpected_response');
  });

  it.each([401, 403, 404])(
    'a running watch throws when every coordinator refuses it with %i',
    async (status) => {
      const urls = [
        (await scriptedWatch([...START, null], { refusal: status })).url,
        (await scriptedWatch({ refusal: status })).url,
      ];
      expect(await failureOf(all(client(urls).bucket('b').watch()))).toMatchObject({ status });
    },
  );

  it.each([200, 302, 401, 404, 500, 521])("a running watch outlasts a proxy's %i", async (status) => {
    const { url } = await scriptedWatch([...START, null], ...Array<number>(10).fill(status), [
      change('a', 2),
    ]);
    expect(await take(client(url).bucket('b').watch(), 2)).toMatchObject([{ value: 1 }, { value: 2 }]);
  });

  it('a watch leaves a coordinator whose heartbeats stay behind', async () => {
    const [cutOff, healthy] = [await scriptedWatch([cursor('c1', false)]), await scriptedWatch(START)];
    fakeTimers();
    const events = client([cutOff.url, healthy.url]).raw.watch('b');
    await events.next();
    vi.advanceTimersByTime(8_000);
    cutOff.send(cursor('c1', false, { elapsedMs: 8_000 }));
    expect(await take(events, 1)).toMatchObject([{ error: { code: 'watch_stalled' } }]);
    vi.useRealTimers();
    expect(await take(events, 1)).toMatchObject([{ type: 'reset' }]);
  });

  it('a watch reports a corrupt value and goes on, and skips a state that it has yielded', async () => {
    const corrupt = event('unreadable', { key: 'b', problem: { code: 'internal' } });
    const { url } = await scriptedWatch([...START, corrupt, change('a', 1), change('a', 2)]);
    expect(await take(client(url).bucket('b').watch(), 3)).toMatchObject([
      { value: 1 },
      { type: 'error', key: 'b', error: { code: 'internal' } },
      { value: 2 },
    ]);
  });

  it('a watch that finds no route fails at once', async () => {
    const changes = client((await scriptedWatch({ refusal: 404 })).url)
      .bucket('b')
      .watch();
    expect(await failureOf(changes.next())).toMatchObject({ status: 404 });
  });
});

describe('a reset', () => {
  const BEFORE = [RESET, change('same', 1), change('new', 1), change('gone', 1), SYNCED, cursor('c1')];

  it('a reset yields what differs and deletes what is gone, also if it has to start again', async () => {
    const server = await scriptedWatch(
      [...BEFORE, RESET, change('brief', 1), null],
      [RESET, change('same', 1), change('new', 2), SYNCED, change('last', 1)],
    );
    const log: string[] = [];
    const onStatus = ({ synced }: WatchStatus) => synced && log.at(-1) !== 'synced' && log.push('synced');
    for await (const { key, value } of client(server.url).bucket<number>('b').watch({ onStatus })) {
      if (key === 'last') break;
      log.push(`${key}=${value ?? ''}`);
    }
    expect(log.join(' ')).toBe('same=1 new=1 gone=1 synced brief=1 new=2 gone= brief= synced');
    expect(server.requests[1]?.url).toBe('/v1/watch/kv/b');
  });

  it('a watch that began with a cursor yields every key of a reset', async () => {
    const { url } = await scriptedWatch([change('same', 1), RESET, change('same', 1), change('last', 1)]);
    const changes = client(url).bucket('b').watch({ cursor: 'c0' });
    expect(await take(changes, 2)).toMatchObject([{ key: 'same' }, { key: 'same' }]);
  });

  it('a mirror applies a reset all at once', async () => {
    const server = await scriptedWatch(BEFORE, [RESET, change('same', 1), change('new', 2)]);
    const decoded: unknown[] = [];
    const validate = (value: unknown) => ({ value: decoded.push(value) && value });
    const shown: unknown[] = [];
    const mirror = await client(server.url)
      .bucket('b', { schema: { '~standard': { version: 1, validate } } })
      .mirror({ onChange: ({ key }) => void shown.push([key, Object.fromEntries(mirror)]) });
    server.send(null);
    await expect.poll(() => decoded).toContain(2);
    expect(mirror.current).toBe(false);
    expect(Object.fromEntries(mirror)).toEqual({ same: 1, new: 1, gone: 1 });
    server.send(SYNCED, cursor('c2'));
    await expect.poll(() => mirror.current).toBe(true);
    expect(shown).toEqual(['new', 'gone'].map((key) => [key, { same: 1, new: 2 }]));
  });
});

describe('a mirror', () => {
  it("a mirror drops a value at the end of its TTL, whatever the cluster's clock says, also once closed", async () => {
    const lasting = (ttlSeconds: number) => ({ ttlSeconds, expiresAt: '2001-01-01T00:00:00.000Z' });
    const month = 30 * 86_400;
    const { url } = await scriptedWatch([
      RESET,
      change('a', 1, lasting(5)),
      change('b', 1, lasting(month)),
      SYNCED,
      cursor('c1'),
    ]);
    fakeTimers();
    const onChange = vi.fn<(change: unknown) => void>();
    const mirror = await client(url).bucket('b').mirror({ onChange });
    vi.advanceTimersByTime(3_900);
    expect(mirror.size).toBe(2);
    await vi.advanceTimersByTimeAsync(1_100);
    expect([...mirror.keys()]).toEqual(['b']);
    expect(onChange.mock.calls).toEqual([[{ type: 'delete', key: 'a' }]]);
    await mirror.close();
    expect(mirror.get('b')).toBe(1);
    expect(vi.getTimerCount()).toBe(0);
    vi.advanceTimersByTime(month * 1000);
    expect(mirror.get('b')).toBeUndefined();
    expect(mirror.size).toBe(0);
  });

  it('a mirror says when its coordinator stays behind, and when an error has closed it', async () => {
    const server = await scriptedWatch(START, { refusal: 403 });
    fakeTimers();
    const seen: MirrorStatus[] = [];
    const mirror = await client(server.url)
      .bucket('b')
      .mirror({ onStatus: (status) => seen.push(status) });
    server.send(cursor('c2', false), change('a', 2));
    await vi.waitUntil(() => mirror.get('a') === 2, { interval: 1 });
    expect(mirror.current).toBe(true);
    vi.advanceTimersByTime(2_000);
    server.send(cursor('c3'), null);
    await vi.waitUntil(() => mirror.closed, { interval: 5 });
    expect(seen).toMatchObject([
      { current: false, error: undefined },
      { current: true },
      { current: false, closed: false, error: { code: 'no_response' } },
      { current: false, closed: true, error: { status: 403 } },
    ]);
    expect(mirror.get('a')).toBe(2);
  });

  it('a new mirror says that it is behind, is current only when its stream is, and prints its entries', async () => {
    const server = await scriptedWatch([RESET]);
    fakeTimers();
    const seen: boolean[] = [];
    const opening = client(server.url)
      .bucket('b')
      .mirror({ onStatus: ({ current }) => seen.push(current) });
    await vi.waitUntil(() => server.isOpen(), { interval: 1 });
    vi.advanceTimersByTime(2_000);
    expect(seen).toEqual([false]);
    server.send(change('a', 1), SYNCED, cursor('c1', false));
    const mirror = await opening;
    expect(mirror.current).toBe(false);
    expect(inspect(mirror)).toBe("Map(1) { 'a' => 1 }");
    server.send(cursor('c2'));
    await vi.waitUntil(() => mirror.current, { interval: 1 });
    expect(seen).toEqual([false, true]);
  });

  it('a mirror that does not get its initial state fails with the cause, and hangs up', async () => {
    const server = await scriptedWatch([RESET]);
    const bucket = client(server.url).bucket('b');
    expect(await failureOf(bucket.mirror({ deadlineMs: 500 }))).toMatchObject({
      code: 'deadline_exceeded',
      message: expect.stringContaining('too few nodes answer'),
    });
    await expect.poll(() => server.isOpen()).toBe(false);
    expect((await failureOf(bucket.mirror({ signal: AbortSignal.abort() }))).code).toBe('aborted');
    expect(
      (
        await failureOf(
          client((await scriptedWatch(403)).url)
            .bucket('b')
            .mirror(),
        )
      ).status,
    ).toBe(403);
  });
});

describe('the age of events', () => {
  const clusterTime = (seconds: number) => new Date(seconds * 1000).toISOString();
  const heartbeat = (seconds: number) =>
    cursor(`c${seconds}`, true, { elapsedMs: seconds * 1000, time: clusterTime(seconds) });
  const until = (seconds: number) => ({ ttlSeconds: seconds, expiresAt: clusterTime(seconds) });
  const EMPTY = [RESET, SYNCED, heartbeat(0)];

  it('a watch whose events come late is not current, yields no expired value, and skips the queue', async () => {
    const server = await scriptedWatch([...EMPTY, change('a', 1)], [change('a', 3)]);
    fakeTimers();
    const seen: WatchStatus[] = [];
    const changes = client(server.url)
      .bucket('b')
      .watch({ onStatus: (status) => seen.push({ ...status }) });
    await changes.next();
    vi.advanceTimersByTime(6_000);
    server.send(change('brief', 1, until(5)), heartbeat(1), change('a', 2));
    expect(await take(changes, 2)).toMatchObject([{ type: 'delete', key: 'brief' }, { value: 3 }]);
    expect(seen.slice(-2)).toMatchObject([{ current: true }, { current: false, cursor: 'c1' }]);
  });

  it('after a pause, a mirror is not current and has no expired value before any timer has run', async () => {
    const { url } = await scriptedWatch([RESET, change('a', 1, until(5)), SYNCED, heartbeat(0)]);
    fakeTimers();
    const mirror = await client(url).bucket('b').mirror();
    const shown = () => [mirror.current, mirror.get('a'), [...mirror.values()], mirror.size];
    expect(shown()).toEqual([true, 1, [1], 1]);
    vi.setSystemTime(Date.now() + 7_001);
    expect(shown()).toEqual([false, undefined, [], 0]);
  });

  it.each([
    ['lists its keys again after the wall clock was set forward', 0, ['a', 'b'], 3],
    ['only resumes after the machine has slept', 100, [], 2],
  ])('a mirror of expiring values %s', async (_, seconds, keys, streams) => {
    const listing = [RESET, change('a', 1, until(60)), change('b', 1, until(120)), SYNCED, heartbeat(0)];
    const resumed = [cursor('c1', true, { elapsedMs: 0, time: clusterTime(seconds) })];
    const server = await scriptedWatch(listing, resumed, listing);
    fakeTimers();
    const mirror = await client(server.url).bucket('b').mirror();
    vi.setSystemTime(Date.now() + 100_000);
    server.send(heartbeat(0));
    await vi.waitUntil(() => mirror.current);
    vi.advanceTimersByTime(30_000);
    expect([...mirror.keys()]).toEqual(keys);
    expect(server.requests.length).toEqual(streams);
  });

  it('a watch reports the expiry of each sibling once, although the stream repeats it', async () => {
    const siblings = [1, 2].map((n) => ({ valueBase64: btoa(`${n}`), ...until(n) }));
    const server = await scriptedWatch([
      ...EMPTY,
      event('change', { key: 'a', status: 300, etag: '"t"', siblings }),
    ]);
    fakeTimers();
    const changes = client(server.url)
      .bucket<number>('b', { merge: (values) => Math.min(...values) })
      .watch();
    expect(await take(changes, 1)).toMatchObject([{ value: 1 }]);
    const expiries = take(changes, 2);
    await vi.advanceTimersByTimeAsync(2_001);
    expect(await expiries).toMatchObject([{ value: 2 }, { type: 'delete' }]);
    server.send(...['a', 'a', 'unseen'].map((key) => event('change', { key, status: 404 })));
    expect(await take(changes, 1)).toEqual([{ type: 'delete', key: 'unseen' }]);
  });
});

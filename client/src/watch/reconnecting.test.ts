import { inspect } from 'node:util';
import { deadUrl } from '@circlet/cluster/testing/fault-proxy.ts';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { all, failureOf, QUICK_RETRY } from '../../testing/helpers.ts';
import { change, cursor, event, RESET, SYNCED, scriptedWatch } from '../../testing/scripted-watch.ts';
import { type ConnectOptions, connect, type MirrorStatus, type WatchStatus } from '../index.ts';

afterEach(() => void vi.useRealTimers());
const fakeTimers = () => vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'Date'] });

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
      expect([key, server.isOpen()]).toEqual(['a', true]);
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

  it.each([401, 403, 404])('a running watch throws when every URL responds with %i', async (status) => {
    const urls = [(await scriptedWatch([...START, null], status)).url, (await scriptedWatch(status)).url];
    expect(await failureOf(all(client(urls).bucket('b').watch()))).toMatchObject({ status });
  });

  it('a watch that finds no route names an earlier release first', async () => {
    const changes = client((await scriptedWatch(404)).url)
      .bucket('b')
      .watch();
    expect((await failureOf(changes.next())).message).toMatch(/earlier release.*URL/);
  });

  it('a running watch outlasts a few 404s from a URL that leads to two releases', async () => {
    const { url } = await scriptedWatch([...START, null], 404, 404, [change('a', 2)]);
    expect(await take(client(url).bucket('b').watch(), 2)).toMatchObject([{ value: 1 }, { value: 2 }]);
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
    expect([mirror.current, Object.fromEntries(mirror)]).toEqual([false, { same: 1, new: 1, gone: 1 }]);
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
    vi.advanceTimersByTime(1_100);
    expect([[...mirror.keys()], onChange.mock.calls]).toEqual([['b'], [[{ type: 'delete', key: 'a' }]]]);
    await mirror.close();
    expect([mirror.get('b'), vi.getTimerCount()]).toEqual([1, 0]);
    vi.advanceTimersByTime(month * 1000);
    expect([mirror.get('b'), mirror.size]).toEqual([undefined, 0]);
  });

  it('a mirror says when its coordinator stays behind, and when an error has closed it', async () => {
    const server = await scriptedWatch(START, 403);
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
    expect([mirror.current, inspect(mirror)]).toEqual([false, "Map(1) { 'a' => 1 }"]);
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

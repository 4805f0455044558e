import { hash } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { contextOf } from '@circlet/shared/causality/context.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { etag, problemOfResponse, testApp } from '../../../testing/app.ts';
import { changesIn, openStream } from '../../../testing/event-stream.ts';
import { parseAccess } from '../../auth/access-file.ts';
import { Authenticator, type Issuer } from '../../auth/authenticator.ts';
import type { WatchChange } from '../../core/watch/contract.ts';
import { serveHttp } from '../../server/server.ts';
import { RequestMetrics } from '../../telemetry/request-metrics.ts';
import type { AppOptions } from '../app-options.ts';
import { atomicKeyOf, keyOfText } from '../parse/key-path.ts';

const POLL = { interval: 2, timeout: 10_000 };
const [CURSOR, LATER_CURSOR] = ['A'.repeat(56), 'B'.repeat(56)];

/** Serves the API on a socket. The test plays the watch machine. */
async function start(overrides: Partial<AppOptions> = {}) {
  const [closing, metrics] = [new AbortController(), new RequestMetrics()];
  const test = testApp({ closing: closing.signal, metrics, ...overrides });
  const server = await serveHttp(test.app, { host: '127.0.0.1', port: 0, log: test.options.log });
  const stop = (graceMs = 600_000) => {
    closing.abort();
    return server.close(graceMs);
  };
  onTestFinished(() => stop(0));
  const url = (path: string) => `http://127.0.0.1:${server.port}/v1/${path}`;
  const put = (path: string, body: string, headers = {}) =>
    fetch(url(path), { method: 'PUT', body, headers });
  /** Returns what a watch would report of a key of the bucket `b`. */
  const change = (name: string): WatchChange => {
    const key = keyOfText('b', name);
    const state = test.port.stateOf(key);
    const read = { state, context: contextOf(state, new Set()), atMs: test.clock.ms };
    return { kind: 'change', key, result: { kind: 'read', read } };
  };
  const watch = (index = 0) => vi.waitUntil(() => test.port.watches[index], POLL);
  /** Opens a stream and reads none of it. */
  const unread = async (host = 'x') => {
    const index = test.port.watches.length;
    const socket = connect(server.port, '127.0.0.1');
    onTestFinished(() => void socket.destroy());
    socket.write(`GET /v1/watch/kv/b HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
    await once(socket, 'readable');
    const opened = await watch(index);
    await put('kv/b/large', 'x'.repeat(500_000));
    const large = change('large');
    for (let i = 0; i < 100; i++) opened.send([large], CURSOR);
    return { socket, watch: opened };
  };
  return { ...test, metrics, server, stop, url, put, change, watch, unread };
}

function withToken(may: readonly string[], issuer?: Issuer) {
  const clock = { ms: 0 };
  const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => clock.ms, issuer });
  const grant = (rights: readonly string[], token = 't', expiresAt?: string) => {
    const grants = [{ buckets: ['b'], may: rights }];
    const tokens = [
      { name: 'n', sha256: hash('sha256', token, 'hex'), grants, expiresAt, requestsPerSecond: 2 },
    ];
    authenticator.adopt(parseAccess(JSON.stringify({ tokens, roles: [{ name: 'r', grants }] })));
  };
  grant(may);
  return { authenticator, grant, clock, headers: { authorization: 'Bearer t' } };
}

describe('a watch stream', () => {
  it('a stream sends each batch as events and a cursor, with no id during a reset', async () => {
    const { url, put, change, watch, metrics } = await start();
    const times = { elapsedMs: expect.any(Number), time: expect.any(String) };
    await put('kv/b/%C3%A4%0A', 'one');
    const stream = await openStream(url('watch/kv/b'));
    expect(Object.fromEntries(stream.response.headers)).toMatchObject({
      'content-type': 'text/event-stream; charset=utf-8',
      'cache-control': 'no-store, no-transform',
      'x-accel-buffering': 'no',
    });
    (await watch()).send([{ kind: 'reset', reason: 'start' }, change('ä\n')]);
    (await watch()).send([{ kind: 'synced' }], CURSOR);
    await expect
      .poll(() => stream.events, POLL)
      .toEqual([
        { event: 'reset', id: '', data: { reason: 'start' } },
        { event: 'change', data: expect.objectContaining({ key: 'ä\n', valueBase64: btoa('one') }) },
        { event: 'cursor', data: { current: false, ...times } },
        { event: 'synced', data: {} },
        { event: 'cursor', id: CURSOR, data: { current: true, ...times } },
      ]);
    expect(metrics.watches.samples().filter(({ value }) => value !== 0)).toEqual([
      { name: 'circlet.watch.active', value: 1, attributes: { 'circlet.watch.kind': 'stream' } },
      { name: 'circlet.watch.change.count', value: 1 },
      { name: 'circlet.watch.reset.count', value: 1, attributes: { 'circlet.reset.reason': 'start' } },
    ]);
  });

  it.each(['siblings', 'lww'])(
    'in a bucket with %s, a change equals the get of a batch',
    async (reconcile) => {
      const { url, put, change, watch } = await start();
      for (const value of ['1', '2']) await put('kv/b/two', value);
      await put('kv/b/one', '1', { 'circlet-ttl': '60', 'circlet-meta-a': 'b' });
      await put('kv/b/gone', '1');
      await fetch(url('kv/b/gone'), { method: 'DELETE' });
      await put('buckets/b', JSON.stringify({ reconcile }));
      const keys = ['one', 'two', 'gone', 'never'];
      const body = JSON.stringify({ operations: keys.map((key) => ({ op: 'get', bucket: 'b', key })) });
      const { results } = (await (await fetch(url('batch'), { method: 'POST', body })).json()) as {
        results: object[];
      };
      const stream = await openStream(url('watch/kv/b'));
      (await watch()).send(keys.map(change));
      await expect
        .poll(() => stream.events.slice(0, 4).map(({ data }) => data), POLL)
        .toEqual(results.map((result, i) => ({ ...result, key: keys[i], problem: undefined })));
      expect(stream.events[1]?.data['status']).toBe(reconcile === 'lww' ? 200 : 300);
    },
  );

  it('streams that share a change share one run of the reconciler', async () => {
    const merge = vi.fn<() => Promise<undefined>>(async () => undefined);
    const reconcilers = { names: ['merge'], get: () => merge };
    const { url, put, change, watch } = await start({ reconcilers });
    for (const value of ['1', '2']) await put('kv/b/k', value);
    await put('buckets/b', '{"reconcile": "merge"}');
    const streams = [await openStream(url('watch/kv/b')), await openStream(url('watch/kv/b'))];
    const shared = change('k');
    for (const index of [0, 1]) (await watch(index)).send([shared]);
    await expect.poll(() => streams.map(changesIn), POLL).toEqual([['k 300'], ['k 300']]);
    expect(merge).toHaveBeenCalledOnce();
  });

  it('a corrupt value is an event that ends no stream, and the log has no key', async () => {
    const { url, put, change, watch, port, log } = await start();
    await put('kv/b/secret', 'x');
    port.alter(keyOfText('b', 'secret'), (state) => ({
      ...state,
      siblings: state.siblings.map((sibling) => ({ ...sibling, check: 0 })),
    }));
    const stream = await openStream(url('watch/kv/b?key=secret'));
    (await watch()).send([change('secret')], CURSOR);
    await expect
      .poll(() => stream.events, POLL)
      .toMatchObject([
        { event: 'unreadable', data: { key: 'secret', problem: { code: 'internal' } } },
        { event: 'cursor', id: CURSOR },
      ]);
    expect(log.map(({ event }) => event)).toEqual(['value_damaged']);
    expect(JSON.stringify(log)).not.toContain('secret');
  });

  it.each([
    ['kv/b?key=a%2Fb', {}, { key: keyOfText('b', 'a/b'), isPrefix: false, cursor: undefined }],
    ['atomic/b?prefix=.', {}, { key: Uint8Array.of(2, 98, 0, 46), isPrefix: true }],
    [`kv/b?cursor=${CURSOR}`, {}, { key: Uint8Array.of(1, 98), isPrefix: true, cursor: CURSOR }],
    [`kv/b?cursor=${CURSOR}`, { 'last-event-id': LATER_CURSOR }, { cursor: LATER_CURSOR }],
  ])('the stream of %s with the headers %o watches what they name', async (path, headers, request) => {
    const { url, watch } = await start();
    await openStream(url(`watch/${path}`), headers);
    expect((await watch()).request).toMatchObject(request);
  });

  it.each([
    ['watch/kv/b?key=a&prefix=a', 'key'],
    ['watch/kv/b?key=', 'empty'],
    ['watch/kv/b?prefix=%ff', 'prefix'],
    ['watch/kv/b?cursor=!', 'cursor'],
    ['watch/kv/b?token=t', 'unknown'],
    ['watch/kv', 'empty'],
    [`watch/atomic/${'b'.repeat(128)}`, 'too_long'],
    ['kv/b/k?wait=61', 'wait'],
    ['atomic/b/k?wait=0.5', 'wait'],
    ['kv/b?wait=1', 'unknown'],
  ])('GET %s is a 400 with the reason %s', async (path, reason) => {
    const response = await testApp().app.request(`/v1/${path}`);
    expect(await problemOfResponse(response)).toMatchObject({ status: 400, reason });
  });

  it('a page of a listed origin may send Last-Event-ID and read the stream', async () => {
    const origin = 'https://app.example.org';
    const { url } = await start({ corsOrigins: [origin] });
    const asked = {
      'access-control-request-method': 'GET',
      'access-control-request-headers': 'last-event-id',
    };
    const preflight = await fetch(url('watch/kv/b'), { method: 'OPTIONS', headers: { origin, ...asked } });
    expect(preflight.headers.get('access-control-allow-headers')).toBe('last-event-id');
    const { response } = await openStream(url('watch/kv/b'), { origin });
    expect(response.headers.get('access-control-allow-origin')).toBe(origin);
  });
});

describe('the bounds of watches', () => {
  it('a coordinator that stays cut off from the cluster ends its streams', async () => {
    let ms = 0;
    const { url, watch, port } = await start({ monotonicMs: () => ms });
    const stream = await openStream(url('watch/kv/b'));
    vi.spyOn(port.cluster, 'connected', 'get').mockReturnValue(false);
    (await watch()).send([]);
    await expect.poll(() => stream.events.length, POLL).toBe(1);
    ms = 4_000;
    (await watch()).send([]);
    await stream.ended;
    expect(stream.events).toMatchObject([{ event: 'cursor' }, { data: { status: 503, reason: 'cut_off' } }]);
  });

  it('an EventSource gets a passing refusal as an event, so that it tries again', async () => {
    const { url } = await start({ limits: { watches: 0 } });
    const headers = { accept: 'text/event-stream', 'cache-control': 'no-cache' };
    const stream = await openStream(url('watch/kv/b'), headers);
    await stream.ended;
    expect(stream.events).toMatchObject([{ event: 'error', data: { status: 429 } }]);
  });

  it('a token that has all watches loses its newest to another token, down to an equal share', async () => {
    const { authenticator } = withToken(['read']);
    const grants = [{ buckets: ['b'], may: ['read'] }];
    const tokens = ['a', 'b'].map((name) => ({ name, sha256: hash('sha256', name, 'hex'), grants }));
    authenticator.adopt(parseAccess(JSON.stringify({ tokens })));
    const { url, port } = await start({ authenticator, limits: { watches: 3 } });
    const open = (token: string) => openStream(url('watch/kv/b?key=k'), { authorization: `Bearer ${token}` });
    for (const token of 'aaab') await open(token);
    for (const token of 'ab') await expect(open(token)).rejects.toThrow('429');
    expect(port.watches.map(({ isClosed }) => isClosed)).toEqual([false, false, true, false]);
  });

  it('without tokens, a bucket that has all watches loses its newest to another bucket', async () => {
    const { url, port } = await start({ limits: { watches: 2 } });
    for (const bucket of 'aab') await openStream(url(`watch/kv/${bucket}?key=k`));
    await expect(openStream(url('watch/kv/a?key=k'))).rejects.toThrow('429');
    expect(port.watches.map(({ isClosed }) => isClosed)).toEqual([false, true, false]);
  });

  it('streams and waits share a limit, and a client that disconnects frees its place', async () => {
    const { url, watch, metrics } = await start({ limits: { watches: 2 } });
    const stream = await openStream(url('watch/kv/b'));
    const abort = new AbortController();
    const waiting = fetch(url('kv/b/k?wait=60'), { signal: abort.signal });
    await watch(1);
    for (const path of ['watch/atomic/b', 'kv/b/k?wait=60']) {
      const refused = await fetch(url(path));
      expect(refused.headers.get('retry-after')).toBe('1');
      expect(await problemOfResponse(refused)).toMatchObject({ status: 429, reason: 'watches' });
    }
    stream.close();
    abort.abort();
    await expect(waiting).rejects.toThrow('aborted');
    await expect.poll(() => metrics.watches.open, POLL).toEqual({ stream: 0, wait: 0 });
    expect((await watch(0)).isClosed).toBe(true);
    expect((await watch(1)).isClosed).toBe(true);
    await openStream(url('watch/kv/b'));
  });

  it.each([
    ['without', 'x'],
    ['with', 'X'],
  ])(
    "%s Hono's adapter, a client that does not read gets no further batches and is disconnected",
    async (_, host) => {
      const { unread, server } = await start({ limits: { unreadMs: 300 } });
      const { watch, socket } = await unread(host);
      await expect.poll(() => watch.isClosed, POLL).toBe(true);
      expect(watch.batches.length).toBeGreaterThan(50);
      await once(socket.resume(), 'close');
      expect(await server.connections()).toBeLessThan(2);
    },
  );

  it('of too many clients that do not read, the one that stopped first is disconnected', async () => {
    const { unread, url, port } = await start({ limits: { stalledStreams: 1, stalledMs: 100 } });
    await openStream(url('watch/kv/b'));
    const first = await unread();
    await expect.poll(() => first.watch.batches.length, POLL).toBeLessThan(100);
    await unread();
    await expect.poll(() => port.watches.map(({ isClosed }) => isClosed), POLL).toEqual([false, true, false]);
  });

  it('a stream goes on when its client reads again', async () => {
    const { watch, socket } = await (await start()).unread();
    await expect.poll(() => watch.batches.length, POLL).toBeLessThan(100);
    socket.resume();
    await expect.poll(() => watch.batches.length, POLL).toBe(0);
  });

  it('at shutdown a stream ends with an error, a wait is answered, and an unread stream delays nothing', async () => {
    const { url, watch, unread, stop, app } = await start();
    await unread();
    const stream = await openStream(url('watch/kv/b'));
    const waiting = fetch(url('kv/b/k?wait=60'));
    await watch(2);
    await Promise.all([stop(), stream.ended]);
    expect(stream.events).toMatchObject([{ event: 'error', data: { status: 503, reason: 'shutdown' } }]);
    expect((await waiting).status).toBe(404);
    expect((await app.request('/v1/watch/kv/b')).status).toBe(503);
  });
});

describe('the credentials of a watch', () => {
  it.each([
    [['read'], 'key=k', 200],
    [['read'], 'prefix=k', 403],
    [['list'], 'prefix=k', 403],
    [['read', 'list'], '', 200],
  ])('a token with the rights %o that watches "%s" gets %i', async (may, query, status) => {
    const { authenticator, headers } = withToken(may);
    const { app } = testApp({ authenticator });
    expect((await app.request(`/v1/watch/kv/b?${query}`, { method: 'HEAD', headers })).status).toBe(status);
  });

  it.each([
    ['is withdrawn', ['read', 'list'], 'another', 401],
    ['loses a right', ['list'], 't', 403],
  ])(
    'a stream and a wait end, and send no more changes, when their token %s',
    async (_, may, token, status) => {
      const { authenticator, grant, headers } = withToken(['read', 'list']);
      const { url, watch, change } = await start({ authenticator });
      const stream = await openStream(url('watch/kv/b'), headers);
      const waiting = fetch(url('kv/b/k?wait=60'), { headers });
      // More batches than the token's rate limit allows requests.
      for (let i = 0; i < 5; i++) (await watch()).send([], CURSOR);
      await expect.poll(() => stream.events.length, POLL).toBe(5);
      const watches = [await watch(0), await watch(1)];
      grant(may, token);
      for (const each of watches) each.send([change('k')], CURSOR);
      await stream.ended;
      expect(stream.events.slice(5)).toMatchObject([{ event: 'error', data: { status } }]);
      expect((await waiting).status).toBe(status);
    },
  );

  it('a stream ends with a 401 that says so when its token expires', async () => {
    const { authenticator, clock, grant, headers } = withToken(['read']);
    grant(['read'], 't', new Date(1_000).toISOString());
    const { url, watch, change } = await start({ authenticator });
    const stream = await openStream(url('watch/kv/b?key=k'), headers);
    clock.ms = 1_000;
    (await watch()).send([change('k')], CURSOR);
    await stream.ended;
    expect(stream.events).toMatchObject([{ event: 'error', data: { status: 401, reason: 'expired' } }]);
  });

  it('a stream ends when its JWT expires', async () => {
    const { authenticator, clock } = withToken(['read'], {
      verify: async () =>
        clock.ms < 1_000
          ? { kind: 'valid', subject: 's', roles: ['r'], untilMs: 1_000 }
          : { kind: 'invalid' },
    });
    const { url, watch } = await start({ authenticator });
    const stream = await openStream(url('watch/kv/b?key=k'), { authorization: 'Bearer a.b.c' });
    clock.ms = 1_000;
    (await watch()).send([], CURSOR);
    await stream.ended;
    expect(stream.events).toMatchObject([{ event: 'error', data: { code: 'unauthorized' } }]);
  });
});

describe('a get with wait', () => {
  it.each(['kv', 'atomic'])(
    'under /v1/%s, a wait ends when the key has a value, and when it has another',
    async (kind) => {
      const { url, put, watch, change, port } = await start();
      const key = kind === 'kv' ? keyOfText('b', 'k') : atomicKeyOf(keyOfText('b', 'k'));
      const created = fetch(url(`${kind}/b/k?wait=60`));
      expect((await watch(0)).request).toMatchObject({ key, isPrefix: false });
      const written = await put(`${kind}/b/k`, 'one');
      (await watch(0)).send([change('k')]);
      expect(await (await created).text()).toBe('one');

      const headers = { 'if-none-match': etag(written) };
      const deleted = fetch(url(`${kind}/b/k?wait=60`), { headers });
      const reads = () => port.submitted.length + port.atomicSubmitted.length;
      const [second, before] = [await watch(1), reads()];
      second.send([], CURSOR);
      second.send([change('k')]);
      await expect.poll(reads, POLL).toBe(before + 1);
      await fetch(url(`${kind}/b/k`), { method: 'DELETE' });
      second.send([change('k')]);
      expect((await deleted).status).toBe(404);

      expect((await fetch(url(`${kind}/b/k?wait=60`), { headers })).status).toBe(404);
      expect(port.watches.map(({ isClosed }) => isClosed)).toEqual([true, true]);
    },
  );

  it('a wait that runs out gives 304, and its time is not counted as latency', async () => {
    const { url, put, metrics } = await start({ monotonicMs: () => performance.now() });
    const headers = { 'if-none-match': etag(await put('kv/b/k', 'one')) };
    const recorded = vi.spyOn(metrics, 'recordDuration');
    const beganMs = performance.now();
    expect((await fetch(url('kv/b/k?wait=1'), { headers })).status).toBe(304);
    const seconds = (performance.now() - beganMs) / 1000;
    expect(recorded.mock.calls).toEqual([['get', 304, expect.any(Number)]]);
    expect(seconds - (recorded.mock.calls[0]?.[2] ?? seconds)).toBeGreaterThan(0.9);
  });

  it('the read that ends a wait must be as new as the change that the watch saw', async () => {
    const { url, put, watch, change, port } = await start();
    const waiting = fetch(url('kv/b/k?wait=60'));
    await watch();
    await put('kv/b/k', 'one');
    const seen = change('k');
    port.alter(seen.key, () => emptyState);
    (await watch()).send([seen]);
    expect(await problemOfResponse(await waiting)).toMatchObject({ code: 'stale_replicas' });
  });

  it('a wait holds for the tag of an lww value with siblings, although a plain get gives no 304', async () => {
    const { url, put, watch } = await start();
    for (const value of ['1', '2']) await put('kv/b/k', value);
    await put('buckets/b', '{"reconcile": "lww"}');
    const headers = { 'if-none-match': etag(await fetch(url('kv/b/k'))) };
    const waiting = fetch(url('kv/b/k?wait=60'), { headers });
    (await watch()).close();
    expect((await waiting).status).toBe(200);
  });

  it.each(['kv', 'atomic'])('a put under /v1/%s refuses wait', async (kind) => {
    const response = await testApp().app.request(`/v1/${kind}/b/k?wait=1`, { method: 'PUT', body: '' });
    expect(response.status).toBe(400);
  });
});

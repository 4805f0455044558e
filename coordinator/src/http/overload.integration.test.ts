import { connect } from 'node:net';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { overloaded } from '../core/client.ts';
import { problemOfResponse, testApp } from '../../testing/app.ts';
import { Admission } from '../core/admission/admission.ts';
import { RawClient } from '../../testing/raw-client.ts';
import { serveHttp } from '../server/server.ts';

const MIB = 1024 * 1024;
const LARGE = 'x'.repeat(500_000);

function rig(bytesMax = 64 * MIB, bodyBytesMax = 64 * MIB) {
  const admission = new Admission({ bytesMax, bodyBytesMax });
  const { responses } = admission;
  const test = testApp({ admission });
  const put = async (keys: Iterable<string>, body = 'v') => {
    for (const key of keys) await test.app.request(`/v1/kv/b/${key}`, { method: 'PUT', body });
  };
  const batch = (operations: readonly object[]) =>
    test.app.request('/v1/batch', { method: 'POST', body: JSON.stringify({ operations }) });
  const listen = async () => {
    const server = await serveHttp(test.app, { host: '127.0.0.1', port: 0, log: test.options.log });
    onTestFinished(() => server.close(0));
    return server.port;
  };
  return { ...test, responses, put, batch, listen };
}

const head = (line: string, length?: number) =>
  `${line} HTTP/1.1\r\nHost: x\r\n${length === undefined ? '' : `Content-Length: ${length}\r\n`}\r\n`;

async function opened(port: number, bytes: string): Promise<RawClient> {
  const raw = await RawClient.open(port);
  onTestFinished(() => raw.end());
  raw.send(bytes);
  return raw;
}

const exchange = async (port: number, bytes: string) => (await opened(port, bytes)).nextResponse();

function neverReading(port: number, bytes: string) {
  const socket = connect(port, '127.0.0.1').pause();
  onTestFinished(() => void socket.destroy());
  socket.write(bytes);
  return socket;
}

describe('responses that a client does not read', () => {
  it('unread responses count against the budget, block only large responses, and are freed on disconnect', async () => {
    const { responses, put, listen } = rig(4 * MIB);
    await put('k'.repeat(15), LARGE);
    await put('s');
    const port = await listen();
    const stalled = neverReading(port, head('GET /v1/kv/b/k').repeat(3));
    await expect.poll(() => responses.used).toBeGreaterThan(7_500_000);
    const refused = await exchange(port, head('GET /v1/kv/b/k'));
    expect(refused.status).toBe(429);
    expect(refused.headers['retry-after']).toBe('1');
    expect((await exchange(port, head('GET /v1/kv/b/s'))).status).toBe(200);
    stalled.destroy();
    await expect.poll(() => responses.used).toBe(0);
    expect((await exchange(port, head('GET /v1/kv/b/k'))).status).toBe(300);
    await expect.poll(() => responses.used).toBe(0);
  });

  it.each(['before', 'after'])(
    'a client that has not read for 2 s makes room for a get that is refused %s its read',
    async (when) => {
      const { port: store, responses, put, listen } = rig(4 * MIB);
      await put('k'.repeat(15), LARGE);
      const port = await listen();
      neverReading(port, head('GET /v1/kv/b/k').repeat(3));
      await expect.poll(() => responses.used).toBeGreaterThan(7_500_000);
      const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 2_001);
      onTestFinished(() => clock.mockRestore());
      if (when === 'before') store.failures.push(overloaded(undefined));
      expect((await exchange(port, head('GET /v1/kv/b/k'))).status).toBe(300);
      await expect.poll(() => responses.used).toBe(0);
    },
  );
});

describe('large request bodies', () => {
  it('a large body holds its budget until its response; other large bodies get 429, and small ones pass', async () => {
    const { port: store, listen } = rig(64 * MIB, 600_000);
    const port = await listen();
    const { promise, resolve } = Promise.withResolvers<void>();
    store.hold = () => promise;
    const first = await opened(port, head('PUT /v1/kv/b/a', LARGE.length) + LARGE);
    await expect.poll(() => store.submitted.length).toBe(1);
    store.hold = undefined;
    expect((await exchange(port, head('PUT /v1/kv/b/b', LARGE.length))).status).toBe(429);
    expect((await exchange(port, `${head('PUT /v1/kv/b/c', 1)}v`)).status).toBe(204);
    resolve();
    expect((await first.nextResponse()).status).toBe(204);
    expect((await exchange(port, head('PUT /v1/kv/b/b', LARGE.length) + LARGE)).status).toBe(204);
  });

  it('a rejected body may arrive slowly, and its connection then serves the next request', async () => {
    const { port: store, listen } = rig(64 * MIB, 600_000);
    const port = await listen();
    store.hold = () => new Promise(() => undefined);
    await opened(port, head('PUT /v1/kv/b/a', LARGE.length) + LARGE);
    await expect.poll(() => store.submitted.length).toBe(1);
    store.hold = undefined;
    const slow = await opened(port, head('PUT /v1/kv/b/b', LARGE.length));
    expect((await slow.nextResponse()).status).toBe(429);
    await expect(slow.closed(800)).rejects.toThrow('');
    slow.send(LARGE + head('GET /v1/kv/b/b'));
    expect((await slow.nextResponse()).status).toBe(404);
  });

  it('Retry-After grows, up to 10 s, with the bytes of recently rejected bodies', async () => {
    const { port: store, listen } = rig(64 * MIB, 600_000);
    const port = await listen();
    store.hold = () => new Promise(() => undefined);
    await opened(port, head('PUT /v1/kv/b/a', LARGE.length) + LARGE);
    await expect.poll(() => store.submitted.length).toBe(1);
    const refused = async () =>
      (await exchange(port, head('POST /v1/batch', 4 * MIB))).headers['retry-after'];
    expect(await refused()).toBe('1');
    const later = await Promise.all(Array.from({ length: 300 }, refused));
    expect(Math.max(...later.map(Number))).toBe(10);
  });
});

const get = (key: string) => ({ op: 'get', bucket: 'b', key });
const statusesOf = async (response: Response) =>
  JSON.parse(await response.text()).results.map(({ status }: { status: number }) => status);

describe('a batch under overload', () => {
  it('a batch retries an overloaded get alone, before the later operations on its key', async () => {
    const { port, responses, put, batch } = rig();
    await put('ab');
    port.failures.push(overloaded(undefined));
    const response = await batch([get('a'), { ...get('a'), op: 'delete' }, get('b')]);
    expect(await statusesOf(response)).toEqual([200, 204, 200]);
    expect(response.headers.get('retry-after')).toBeNull();
    expect(responses.used).toBe(0);
  });

  it('a batch fails its remaining gets, with Retry-After, once a get is rejected alone', async () => {
    const { port, put, batch } = rig();
    await put('abc');
    port.failures.push(...Array.from({ length: 4 }, () => overloaded(undefined)));
    const response = await batch([get('a'), get('b'), get('c')]);
    expect(await statusesOf(response)).toEqual([429, 429, 429]);
    expect(response.headers.get('retry-after')).toBe('1');
  });

  it('a large batch is rejected whole when the budget is full, and a small one still runs', async () => {
    const { port, responses, batch } = rig(MIB);
    responses.used = MIB;
    const refused = await batch(Array.from({ length: 100 }, () => get('a')));
    expect(await problemOfResponse(refused)).toMatchObject({ status: 429, outcome: 'none' });
    expect(port.submitted).toEqual([]);
    expect(await statusesOf(await batch([get('a')]))).toEqual([404]);
  });

  it('a batch of one long put runs beside unsent responses, as a plain put does', async () => {
    const { responses, listen } = rig(MIB);
    responses.used = MIB;
    const body = JSON.stringify({
      operations: [{ op: 'put', bucket: 'b', key: 'a', value: 'AAAA'.repeat(2_500) }],
    });
    expect((await exchange(await listen(), head('POST /v1/batch', body.length) + body)).status).toBe(200);
  });

  it('a batch stops reading values once it has filled a budget that other requests also use', async () => {
    const { responses, put, batch } = rig(MIB);
    await put('a', LARGE);
    const gets = [get('a'), get('a'), get('a')];
    expect(await statusesOf(await batch(gets))).toEqual([200, 200, 200]);
    responses.used = 1;
    expect(await statusesOf(await batch(gets))).toEqual([200, 200, 429]);
  });
});

describe('a listing with values under overload', () => {
  it('a page ends before the first key that overload keeps it from reading, and no key is skipped', async () => {
    const { app, port, responses, put } = rig();
    await put('abc');
    const submit = port.submit.bind(port);
    port.submit = (request) =>
      request.key.at(-1) === 'b'.charCodeAt(0)
        ? Promise.resolve({ kind: 'failed', failure: overloaded(undefined) })
        : submit(request);
    const first = JSON.parse(await (await app.request('/v1/kv/b?values=1')).text());
    expect(first).toMatchObject({ objects: [{ key: 'a' }], complete: true });
    const refused = await app.request(`/v1/kv/b?values=1&cursor=${first.cursor}`);
    expect(refused.status).toBe(429);
    expect(refused.headers.get('retry-after')).toBe('1');
    port.submit = submit;
    const rest = JSON.parse(await (await app.request(`/v1/kv/b?values=1&cursor=${first.cursor}`)).text());
    expect(rest).toMatchObject({ objects: [{ key: 'b' }, { key: 'c' }], cursor: null });
    expect(responses.used).toBe(0);
  });

  it('a listing reads only about as many large values as fill its page', async () => {
    const { app, port, put } = rig();
    await put(
      Array.from({ length: 40 }, (_, n) => `${n}`),
      LARGE,
    );
    port.submitted.length = 0;
    const page = JSON.parse(await (await app.request('/v1/kv/b?values=1')).text());
    expect(page).toMatchObject({ bucket: 'b', cursor: expect.any(String), complete: true, missing: [] });
    expect(page.objects[12]).toMatchObject({ status: 200, valueBase64: btoa(LARGE) });
    expect(page.objects).toHaveLength(13);
    expect(port.submitted).toHaveLength(16);
  });
});

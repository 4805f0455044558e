import { getConnInfo } from '@hono/node-server/conninfo';
import type { MiddlewareHandler, Next } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { ipRestriction } from 'hono/ip-restriction';
import { requestId } from 'hono/request-id';
import { validator } from 'hono/validator';
import { describe, expect, it, vi } from 'vitest';
import { testApp } from '../../testing/app.ts';
import { listeningApp, sent } from '../../testing/listening.ts';
import { Admission } from '../core/admission/admission.ts';
import type { AppOptions } from './app-options.ts';
import type { HonoContext } from './hono-env.ts';

type AnyMiddleware = (c: HonoContext, next: Next) => Promise<unknown>;

const using = (...middleware: AnyMiddleware[]): Partial<AppOptions> => ({
  addPages: (pages) => pages.use(...(middleware as MiddlewareHandler[])),
});

const before =
  (act: (c: HonoContext) => Promise<unknown>): MiddlewareHandler =>
  async (c, next) => {
    await act(c);
    await next();
  };

function putOf(bytes: Uint8Array<ArrayBuffer>, isChunked = false): RequestInit {
  const body = isChunked ? new Blob([bytes]).stream() : bytes;
  return { method: 'PUT', body, duplex: 'half', headers: { 'content-type': 'application/json' } };
}

it.each([
  ['127.0.0.1', '127.0.0.0/8', 200],
  ['127.0.0.1', '10.0.0.0/8', 403],
  ['0.0.0.0', '127.0.0.0/8', 200],
])('ipRestriction on a listener at %s that allows %s responds %i', async (host, range, status) => {
  const { url } = await listeningApp(using(ipRestriction(getConnInfo, { allowList: [range] })), { host });
  expect((await fetch(`${url}/healthz/live`)).status).toBe(status);
});

it("requestId's header is on a reply, a problem, a stream and another middleware's refusal", async () => {
  const { url } = await listeningApp(using(requestId({ generator: () => 'id' }), bodyLimit({ maxSize: 1 })));
  const responses = [
    await fetch(`${url}/v1/kv/b/k`, { method: 'PUT', body: 'x' }),
    await fetch(`${url}/v1/kv/b/k`, { method: 'HEAD' }),
    await fetch(`${url}/v1/kv/b/none`),
    await fetch(`${url}/unknown`),
    await fetch(`${url}/v1/watch/kv/b`),
    await fetch(`${url}/v1/kv/b/k`, { method: 'PUT', body: 'xx' }),
  ];
  for (const { body } of responses) await body?.cancel();
  expect(responses.map(({ status }) => status)).toEqual([204, 200, 404, 404, 200, 413]);
  for (const { headers } of responses) {
    expect(headers.get('x-request-id')).toBe('id');
    expect(headers.get('circlet-trace-id')).toMatch(/^[0-9a-f]{32}$/);
  }
});

describe.each([
  ['of known length', false],
  ['in chunks', true],
])('a body %s', (_, isChunked) => {
  /** As text, it would lose its byte order mark and its last character. */
  const JSON_BYTES = Buffer.from(`\xef\xbb\xbf"${'x'.repeat(100_000)}\xff"`, 'latin1');
  const limit = bodyLimit({ maxSize: JSON_BYTES.length });
  const isString = validator('json', (value, c) => (typeof value === 'string' ? value : c.text('no', 422)));

  it.each([
    ['bodyLimit', [limit]],
    ['validator', [isString]],
    ['both', [limit, isString]],
    ['a middleware that reads the raw request', [before((c) => c.req.raw.arrayBuffer())]],
    ["a middleware that calls the request's own reader", [before((c) => c.get('request').body(200_000))]],
  ])('behind %s, a put stores the bytes that were sent', async (__, middleware) => {
    const { app, url } = await listeningApp({
      addPages: (pages) => pages.put('*', ...(middleware as [never])),
    });
    for (const [key, send] of Object.entries({ socket: fetch, direct: app.request })) {
      expect((await send(`${url}/v1/kv/b/${key}`, putOf(JSON_BYTES, isChunked))).status).toBe(204);
      expect(JSON_BYTES.equals(await (await send(`${url}/v1/kv/b/${key}`)).bytes())).toBe(true);
    }
  });

  it('bodyLimit and validator refuse a put before it is stored', async () => {
    const { url, port } = await listeningApp(using(bodyLimit({ maxSize: 3 }), isString));
    expect((await fetch(`${url}/v1/kv/b/k`, putOf(Buffer.from('"xx"'), isChunked))).status).toBe(413);
    expect((await fetch(`${url}/v1/kv/b/k`, putOf(Buffer.from('1'), isChunked))).status).toBe(422);
    expect(port.submitted).toEqual([]);
  });
});

it('a client that expects 100 gets it when a middleware reads the body, and not before', async () => {
  const { server } = await listeningApp(
    using(
      bodyLimit({ maxSize: 1 }),
      validator('json', (value) => value),
    ),
  );
  const head = (length: number) =>
    `PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nExpect: 100-continue\r\nContent-Length: ${length}\r\n\r\n`;
  expect((await (await sent(server, head(2))).nextResponse()).status).toBe(413);
  const raw = await sent(server, head(1));
  expect((await raw.nextResponse()).status).toBe(100);
  raw.send('1');
  expect((await raw.nextResponse()).status).toBe(204);
});

it('a middleware that reads a large body after the response keeps none of the budget', async () => {
  const admission = new Admission();
  let seen = '';
  const late: MiddlewareHandler = async (c, next) => {
    await next();
    seen = await c.req.text();
  };
  const { app } = testApp({ ...using(late), admission });
  await app.request('/v1/kv/b/k', { method: 'PUT', body: 'x'.repeat(100_000) });
  expect(seen).toHaveLength(100_000);
  expect(admission.bodies.used).toBe(0);
});

it("with only the project's own middleware, a put and a get build no Web headers or stream", async () => {
  const { server } = await listeningApp();
  const spies = [vi.spyOn(Headers.prototype, 'set'), vi.spyOn(globalThis, 'ReadableStream')];
  const raw = await sent(
    server,
    'PUT /v1/kv/b/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n1GET /v1/kv/b/k HTTP/1.1\r\nHost: x\r\n\r\n',
  );
  const statuses = [(await raw.nextResponse()).status, (await raw.nextResponse()).status];
  const calls = spies.map((spy) => spy.mock.calls.length);
  vi.restoreAllMocks();
  expect(statuses).toEqual([204, 200]);
  expect(calls).toEqual([0, 0]);
});

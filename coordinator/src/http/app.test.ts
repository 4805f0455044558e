import { Hono } from 'hono';
import { bearerAuth } from 'hono/bearer-auth';
import { matchedRoutes } from 'hono/route';
import { describe, expect, it } from 'vitest';
import { AdminTest } from '../../testing/admin-app.ts';
import { problemOfResponse, testApp } from '../../testing/app.ts';
import { parseAccess } from '../auth/access-file.ts';
import { Authenticator } from '../auth/authenticator.ts';
import { methodsOf, routeOf } from './endpoint.ts';
import { consoleRoutes } from './console/console.ts';
import { type App, type Pages, respond } from './hono-env.ts';
import { uncachedReply } from './reply.ts';
import { ADMIN_ROUTES, ROUTES } from './routes.ts';

const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';

describe('the application', () => {
  it.each(ROUTES.filter(({ method }) => method !== 'HEAD'))(
    '$method $path is served as $id',
    async (route) => {
      let matched;
      const { app } = testApp({
        addPages: (pages) =>
          pages.use(async (c) => {
            matched = routeOf(matchedRoutes(c));
            return c.body(null);
          }),
      });
      await app.request(route.path.replaceAll(/[{}]/g, ''), { method: route.method });
      expect(matched).toBe(route);
    },
  );

  it.each(ADMIN_ROUTES)('the admin application serves $method $path', ({ method, path }) => {
    expect(methodsOf(new AdminTest().app, path.replaceAll(/[{}]/g, ''))).toContain(method);
  });

  it("all routes fit Hono's fastest router", async () => {
    const { app } = testApp({ addPages: (pages) => pages.route('/', consoleRoutes({} as never)) });
    await app.request('/healthz/live');
    expect(app.router.name).toBe('SmartRouter + RegExpRouter');
  });

  it('a streamed body is stored without a socket, and an endless one is refused', async () => {
    const { app } = testApp();
    const put = (body: ReadableStream) =>
      app.fetch(new Request('http://any/v1/kv/b/k', { method: 'PUT', body, duplex: 'half' }));
    expect((await put(ReadableStream.from([Buffer.from('one '), Buffer.from('two')]))).status).toBe(204);
    const endless = new ReadableStream({ pull: (source) => source.enqueue(new Uint8Array(65_536)) });
    expect((await put(endless)).status).toBe(413);
    const failing = new ReadableStream({ pull: (source) => source.error(new Error('gone')) });
    expect((await put(failing)).ok).toBe(false);
    expect(await (await app.request('/v1/kv/b/k')).text()).toBe('one two');
  });

  it("a middleware of Hono's refuses a request before its handler runs", async () => {
    const { app } = testApp({ addPages: (pages) => pages.use(bearerAuth({ token: 'secret' })) });
    const refused = await app.request('/v1/kv/b/k', { method: 'PUT', body: 'x' });
    expect(refused.status).toBe(401);
    expect(refused.headers.get('circlet-trace-id')).toMatch(/^[0-9a-f]{32}$/);
    expect((await app.request('/v1/kv/b/k', { headers: { authorization: 'Bearer secret' } })).status).toBe(
      404,
    );
  });

  it('a page beside the API gets no warning of a header of its own', async () => {
    const { app } = testApp({
      addPages: (pages) => pages.get('/page', (c) => respond(c, uncachedReply(200, {}))),
    });
    const { headers } = await app.request('/page', { headers: { 'circlet-dev': '1' } });
    expect(headers.get('circlet-warning')).toBeNull();
  });

  const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => 0 });
  authenticator.adopt(parseAccess('{"tokens": []}'));

  it.each<[string, (app: App) => unknown]>([
    ['get', (app) => app.get('/v1/added', (c) => c.text('secret'))],
    ['all', (app) => app.all('/v1/added', (c) => c.text('secret'))],
    ['use', (app) => app.use('/v1/added', async (c, _next) => c.text('secret'))],
    [
      'route',
      (app) =>
        app.route(
          '/v1',
          new Hono().all('/added', (c) => c.text('secret')),
        ),
    ],
  ])('a handler that the table lacks needs a token, if it is added with app.%s', async (_, add) => {
    const { app } = testApp({ authenticator });
    add(app);
    expect((await app.request('/v1/added')).status).toBe(401);
    expect((await app.request('/v1/unknown')).status).toBe(404);
  });

  it.each([
    ['a page beside the API', '/page'],
    ['an open route', '/healthz/live'],
  ])('a request for %s has no rights, unless there is no authenticator', async (_, path) => {
    const addPages = (pages: Pages) =>
      pages.use(path, async (c, next) => {
        await next();
        c.res = c.json(c.get('request').principal.grants.length > 0);
      });
    expect(await (await testApp({ addPages, authenticator }).app.request(path)).json()).toBe(false);
    expect(await (await testApp({ addPages }).app.request(path)).json()).toBe(true);
  });
});

describe('unknown paths', () => {
  it.each([
    '/',
    '/v1',
    '/v2/kv/b/k',
    '/v1/admin',
    '/admin',
    '/v1/cluster/',
    '/v1/kvb/k',
    '/healthz',
    '/metrics',
    '/v1/%6bv/b/k',
  ])('the unknown path %s gets a 404 problem', async (path) => {
    const response = await testApp().app.request(path);
    expect(response.status).toBe(404);
    expect(await problemOfResponse(response)).toMatchObject({ code: 'not_found' });
  });

  it('a 404 does not repeat the path', async () => {
    const text = await (await testApp().app.request('/<script>alert(1)</script>')).text();
    expect(text).not.toContain('script');
  });
});

describe('unsupported methods', () => {
  it.each([
    ['POST', '/v1/kv/b/k', 'GET, HEAD, PUT, DELETE'],
    ['PATCH', '/v1/kv/b/k', 'GET, HEAD, PUT, DELETE'],
    ['OPTIONS', '/v1/kv/b/k', 'GET, HEAD, PUT, DELETE'],
    ['GET', '/v1/batch', 'POST'],
    ['PUT', '/v1/batch', 'POST'],
    ['DELETE', '/v1/cluster', 'GET, HEAD'],
    ['POST', '/v1/cluster/locate/b/k', 'GET, HEAD'],
    ['POST', '/healthz/live', 'GET, HEAD'],
  ])('%s %s gets 405 with the allowed methods', async (method, path, allow) => {
    const response = await testApp().app.request(path, { method });
    expect(response.status).toBe(405);
    expect(response.headers.get('allow')).toBe(allow);
    expect(await problemOfResponse(response)).toMatchObject({ code: 'method_not_allowed' });
  });

  it('HEAD gets 405 on a path that has no GET', async () => {
    const response = await testApp().app.request('/v1/batch', { method: 'HEAD' });
    expect(response.status).toBe(405);
    expect(response.headers.get('allow')).toBe('POST');
    expect(await response.text()).toBe('');
  });

  it('a path that only resembles a route accepts no methods', () => {
    const { app } = testApp();
    expect(methodsOf(app, '/v1/kv')).not.toEqual([]);
    expect(methodsOf(app, '/v1/kvx')).toEqual([]);
    expect(methodsOf(app, '/v1/cluster/nodesx')).toEqual([]);
  });
});

describe('problem responses', () => {
  it("a problem has the request's trace id, or a fresh one", async () => {
    const { app } = testApp();
    const traced = await app.request('/v1/kv/b/k', {
      headers: { traceparent: `00-${TRACE}-00f067aa0ba902b7-01` },
    });
    expect(await problemOfResponse(traced)).toMatchObject({ traceId: TRACE });
    const fresh = await Promise.all(
      ['', 'garbage', `00-${TRACE}-00f067aa0ba902b7`].map(async (traceparent) => {
        const response = await app.request('/v1/kv/b/k', {
          headers: { traceparent, baggage: `a=${'x'.repeat(10_000)}` },
        });
        return (await problemOfResponse(response)).traceId;
      }),
    );
    expect(new Set(fresh).size).toBe(3);
    for (const id of fresh) expect(id).toMatch(/^[0-9a-f]{32}$/);
  });

  it('a problem is logged as one line with its trace id and no request data', async () => {
    const test = testApp();
    const response = await test.app.request('/v1/kv/secret-bucket/secret-key?r=secret-value', {
      headers: { 'circlet-context': 'secret-token' },
    });
    const { traceId } = await problemOfResponse(response);
    expect(test.log).toEqual([
      {
        level: 'info',
        event: 'http_problem',
        fields: {
          code: 'invalid_parameter',
          status: 400,
          route: 'getObject',
          method: 'GET',
          traceId,
          reason: 'r',
        },
      },
    ]);
  });

  it.each([
    [404, 'debug', (port: ReturnType<typeof testApp>['port']) => void port],
    [
      503,
      'warn',
      (port: ReturnType<typeof testApp>['port']) => void port.failures.push({ code: 'stale_replicas' }),
    ],
    [
      500,
      'alarm',
      (port: ReturnType<typeof testApp>['port']) =>
        void port.failures.push({ code: 'internal', outcome: undefined }),
    ],
  ])('a problem with status %i is logged as %s', async (status, level, prepare) => {
    const test = testApp();
    prepare(test.port);
    expect((await test.app.request('/v1/kv/b/k')).status).toBe(status);
    expect(test.log.map((event) => event.level)).toEqual([level]);
  });

  it('an unexpected error gets a 500, and its message goes only to the log', async () => {
    const test = testApp();
    Object.defineProperty(test.port.cluster, 'replicas', {
      get: () => {
        throw new Error('secret internals');
      },
    });
    const response = await test.app.request('/v1/kv/b/k', { method: 'PUT', body: 'x' });
    expect(response.status).toBe(500);
    const text = await response.text();
    expect(JSON.parse(text)).toMatchObject({ code: 'internal', outcome: 'unknown' });
    expect(text).not.toMatch(/secret|\.ts|Error:/);
    expect(JSON.stringify(test.log)).toContain('secret internals');
  });
});

it('responses carry Connection: close while the pod drains', async () => {
  const test = testApp();
  expect((await test.app.request('/healthz/live')).headers.get('connection')).toBeNull();
  test.pod.draining = true;
  expect((await test.app.request('/healthz/live')).headers.get('connection')).toBe('close');
});

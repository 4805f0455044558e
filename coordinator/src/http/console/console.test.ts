import { gunzipSync, gzipSync } from 'node:zlib';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { describe, expect, it, vi } from 'vitest';
import { testApp } from '../../../testing/app.ts';
import { consoleRoutes, type ConsoleRoutesOptions } from './console.ts';

const pack = (text: string) => gzipSync(text).toString('base64');

function withConsole(options: Partial<ConsoleRoutesOptions> = {}) {
  const log: LogEvent[] = [];
  const loadFiles = vi.fn<ConsoleRoutesOptions['loadFiles']>(async () => ({
    'index.html': pack('page'),
    'assets/a-1.js': pack('script'),
  }));
  const routes = consoleRoutes({ needsToken: false, loadFiles, log: (event) => log.push(event), ...options });
  const { app } = testApp({ addPages: (pages) => pages.route('/', routes) });
  const get = async (path: string, headers: Record<string, string> = {}) =>
    await app.request(path, { headers });
  return { app, get, loadFiles, log };
}

describe('serving the console', () => {
  it('a browser at / is sent to the console', async () => {
    const response = await withConsole().get('/', { accept: 'text/html,application/xml;q=0.9,*/*;q=0.8' });
    expect(response.status).toBe(302);
    expect(response.headers.get('location')).toBe('/console');
  });

  it.each(['*/*', 'application/json', 'text/html;q=0'])(
    'a client at / that accepts %s gets the usual 404',
    async (accept) => {
      const response = await withConsole().get('/', { accept });
      expect(response.status).toBe(404);
      expect(await response.json()).toMatchObject({ reason: 'no_route' });
    },
  );

  it.each(['/console', '/console/', '/console/keys?bucket=b', '/console/a/b'])(
    '%s is the page, under a strict policy',
    async (path) => {
      const response = await withConsole().get(path);
      expect(await response.text()).toBe('page');
      expect(response.headers.get('cache-control')).toBe('no-cache');
      const policy = response.headers.get('content-security-policy');
      expect(policy).toContain("default-src 'none'");
      expect(policy).not.toMatch(/unsafe|\*|http/);
    },
  );

  it.each([
    '/consoles',
    '/console/v1/kv/b/k',
    '/console/keys/v1/kv/b/k',
    '/console/assets/old.js',
    '/console/assets/..%2Findex.html',
  ])('%s is a 404', async (path) => {
    expect((await withConsole().get(path)).status).toBe(404);
  });

  it('an asset is cached for good, and compressed for a client that accepts gzip', async () => {
    const { get } = withConsole();
    const response = await get('/console/assets/a-1.js', { 'accept-encoding': 'br, gzip' });
    expect(Object.fromEntries(response.headers)).toMatchObject({
      'cache-control': expect.stringContaining('immutable'),
      'content-encoding': 'gzip',
      'content-type': 'text/javascript; charset=utf-8',
      vary: 'Accept-Encoding',
    });
    expect(gunzipSync(await response.arrayBuffer()).toString()).toBe('script');
    expect(await (await get('/console/assets/a-1.js', { 'accept-encoding': 'gzip;q=0' })).text()).toBe(
      'script',
    );
  });

  it('the page is revalidated by its ETag, and HEAD gives its length', async () => {
    const { app, get } = withConsole();
    const { headers } = await app.request('/console', { method: 'HEAD' });
    expect(headers.get('content-length')).toBe('4');
    expect((await get('/console', { 'if-none-match': headers.get('etag') ?? '' })).status).toBe(304);
    expect((await get('/console', { 'if-none-match': 'W/"other"' })).status).toBe(200);
  });

  it("the console's files are loaded once, by the first request for them", async () => {
    const { get, loadFiles } = withConsole();
    await get('/v1/cluster');
    expect(loadFiles).not.toHaveBeenCalled();
    await Promise.all([get('/console'), get('/console/ring')]);
    expect(loadFiles).toHaveBeenCalledOnce();
  });

  it('a console that does not compile is a 503 and one warning', async () => {
    const { get, log } = withConsole({ loadFiles: () => Promise.reject(new Error('no vite')) });
    expect((await get('/console')).status).toBe(503);
    expect((await get('/console')).status).toBe(503);
    expect(log).toEqual([
      { level: 'warn', event: 'console_unavailable', fields: { reason: 'Error: no vite' } },
    ]);
  });

  it('the settings offer no development feature by default', async () => {
    const response = await withConsole({ needsToken: true }).get('/console/settings.json');
    expect(await response.json()).toEqual({
      needsToken: true,
      devControls: false,
      localTraces: false,
      jaegerUrl: null,
    });
  });
});

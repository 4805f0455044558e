import { describe, expect, it } from 'vitest';
import { problemOfResponse, type TestApp, testApp } from '../../../testing/app.ts';

const put = ({ app }: TestApp, key: string, value = key, headers: Record<string, string> = {}) =>
  app.request(`/v1/kv/b/${encodeURIComponent(key)}`, { method: 'PUT', body: value, headers });

async function page({ app }: TestApp, query = '', bucket = 'b') {
  const response = await app.request(`/v1/kv/${bucket}${query}`);
  if (response.status !== 200) throw new Error(`${response.status} ${await response.text()}`);
  return JSON.parse(await response.text());
}

async function filled(...keys: readonly string[]): Promise<TestApp> {
  const test = testApp();
  for (const key of keys) await put(test, key);
  return test;
}

describe('key listings', () => {
  it('a listing returns the keys of one bucket in byte order', async () => {
    const test = await filled('b', 'é', 'a/b', 'a', 'Z', '😀', 'a b');
    await test.app.request('/v1/kv/bb/other', { method: 'PUT', body: '' });
    expect(await page(test)).toEqual({
      bucket: 'b',
      keys: ['Z', 'a', 'a b', 'a/b', 'b', 'é', '😀'],
      cursor: null,
      complete: true,
      missing: [],
    });
    expect(await page(test, '', 'nobody')).toMatchObject({ keys: [], cursor: null });
  });

  it('paging returns each key once, despite writes and deletes between pages', async () => {
    const names = Array.from({ length: 50 }, (_, i) => `k${i + 10}`);
    const test = await filled(...names);
    const seen: string[] = [];
    for (let cursor: string | null = ''; cursor !== null;) {
      const current = await page(test, `?limit=7${cursor === '' ? '' : `&cursor=${cursor}`}`);
      seen.push(...current.keys);
      ({ cursor } = current);
      await put(test, 'k0');
      await test.app.request(`/v1/kv/b/${current.keys[0]}`, { method: 'DELETE' });
    }
    expect(seen).toEqual(names);
  });

  it('a listing can be limited to a prefix, including a non-ASCII one', async () => {
    const test = await filled('user:1', 'user:2', 'users', 'übung', 'ü', 'v');
    expect((await page(test, '?prefix=user%3A')).keys).toEqual(['user:1', 'user:2']);
    expect((await page(test, '?prefix=%C3%BC')).keys).toEqual(['ü', 'übung']);
    expect((await page(test, '?prefix=none')).keys).toEqual([]);
  });

  it('a listing omits deleted and expired keys, and includes keys with siblings', async () => {
    const test = await filled('gone', 'there', 'two');
    await test.app.request('/v1/kv/b/gone', { method: 'DELETE' });
    await put(test, 'brief', 'v', { 'circlet-ttl': '60' });
    await put(test, 'two', 'beside');
    expect((await page(test)).keys).toEqual(['brief', 'there', 'two']);
    test.clock.ms += 60_000;
    expect((await page(test)).keys).toEqual(['there', 'two']);
  });

  it('a listing with values=1 returns objects in the format of batch results', async () => {
    const test = testApp();
    await put(test, 'one', 'v', { 'content-type': 'text/plain', 'circlet-meta-a': 'b' });
    await put(test, 'two', 'x');
    await put(test, 'two', 'y');
    const { keys, objects } = await page(test, '?values=1');
    expect(keys).toBeUndefined();
    expect(objects).toMatchObject([
      { key: 'one', status: 200, contentType: 'text/plain', meta: { a: 'b' }, valueBase64: 'dg==' },
      { key: 'two', status: 300, siblings: [{ deleted: false }, { deleted: false }] },
    ]);
    expect(objects[0].context).toMatch(/^[\w-]+$/);
  });

  it('a listing with values=meta has sizes and the number of siblings in place of values', async () => {
    const test = testApp();
    await put(test, 'one', 'four', { 'content-type': 'text/plain', 'circlet-ttl': '60' });
    await put(test, 'two', 'x');
    await put(test, 'two', 'yy');
    const { objects } = await page(test, '?values=meta');
    expect(objects).toMatchObject([
      { key: 'one', status: 200, bytes: 4, contentType: 'text/plain', ttlSeconds: 60 },
      { key: 'two', status: 300, bytes: 3, siblingCount: 2 },
    ]);
    expect(JSON.stringify(objects)).not.toMatch(/valueBase64|"siblings"/);
  });

  it('a listing with values=meta gives the last expiry of siblings, and none if one never expires', async () => {
    const test = testApp();
    for (const ttl of ['60', '600', '90']) await put(test, 'a', 'v', { 'circlet-ttl': ttl });
    for (const ttl of ['60', '0']) await put(test, 'b', 'v', { 'circlet-ttl': ttl });
    const { objects } = await page(test, '?values=meta');
    expect(objects[0]).toMatchObject({ ttlSeconds: 600, expiresAt: expect.any(String) });
    expect(objects[1]).not.toHaveProperty('expiresAt');
  });

  it('a forward cursor is a position in base64url, as in every release, and no cursor changes direction', async () => {
    const test = await filled('a', 'b', 'c');
    expect((await page(test, '?limit=1')).cursor).toBe('YQA');
    expect((await page(test, '?cursor=YQA')).keys).toEqual(['b', 'c']);
    await expect(page(test, '?cursor=YQA&reverse=1')).rejects.toThrow(/^400 .*without reverse=1/);
    const { cursor } = await page(test, '?limit=1&reverse=true');
    await expect(page(test, `?cursor=${cursor}`)).rejects.toThrow(/^400 .*with reverse=1/);
  });

  it('a page with values stays within its size limit, counting all siblings', async () => {
    const test = testApp();
    const value = 'v'.repeat(300_000);
    const names = Array.from({ length: 12 }, (_, i) => `k${i + 10}`);
    for (const name of names) for (let i = 0; i < 3; i++) await put(test, name, value);
    const seen: string[] = [];
    for (let cursor: string | null = ''; cursor !== null;) {
      const current = await page(test, `?values=1${cursor === '' ? '' : `&cursor=${cursor}`}`);
      expect(JSON.stringify(current).length).toBeLessThan(10_000_000);
      seen.push(...current.objects.map(({ key }: { key: string }) => key));
      ({ cursor } = current);
    }
    expect(seen).toEqual(names);
  });

  it('a page that runs out of time ends early and still reports itself complete', async () => {
    const names = Array.from({ length: 500 }, (_, i) => `k${i + 100}`);
    const test = await filled(...names, ...names);
    const { port, clock } = test;
    const submit = port.submit.bind(port);
    // Each get takes 4 ms.
    port.submit = async (request) => {
      clock.ms += 4;
      return await submit(request);
    };
    const first = await page(test, '?timeout=1000');
    expect(first).toMatchObject({ complete: true });
    expect(first.keys.length).toBeLessThan(500);
    const { keys } = await page(test, `?timeout=10000&cursor=${first.cursor}`);
    expect([...first.keys, ...keys]).toEqual(names);
  });

  it('a listing fails if some vnodes have too few owners, and with r=1 reports them as missing', async () => {
    const test = await filled('a');
    test.port.missing = [3, 5];
    expect(await (await test.app.request('/v1/kv/b')).json()).toMatchObject({
      status: 503,
      code: 'incomplete_listing',
    });
    expect(await page(test, '?r=1')).toMatchObject({ keys: ['a'], complete: false, missing: [3, 5] });
  });

  it.each([
    '?limit=0',
    '?limit=10001',
    '?limit=1.5',
    '?values=2',
    '?r=9',
    '?cursor',
    '?cursor=%2F',
    '?prefix=%FF',
    `?prefix=${'x'.repeat(1025)}`,
    '?prefix=%00',
    '?start=b&end=a&reverse=1',
    '?start=%FF',
    '?end=%00',
    '?delimiter=%C3',
    '?reverse=yes',
    '?reverse=1&cursor=r.',
    '?w=1',
  ])('a listing with the query %s gets 400', async (query) => {
    const { status, code } = await problemOfResponse(await testApp().app.request(`/v1/kv/b${query}`));
    expect(status).toBe(400);
    expect(code).toBe('invalid_parameter');
  });
});

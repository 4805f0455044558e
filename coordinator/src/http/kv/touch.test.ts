import { describe, expect, it } from 'vitest';
import { context, etag, problemOfResponse, type TestApp, testApp } from '../../../testing/app.ts';

const PATH = '/v1/kv/b/k';
const put = ({ app }: TestApp, value: string, headers: Record<string, string> = {}) =>
  app.request(PATH, { method: 'PUT', body: value, headers });
const get = ({ app }: TestApp) => app.request(PATH);
const remove = ({ app }: TestApp, headers: Record<string, string> = {}) =>
  app.request(PATH, { method: 'DELETE', headers });
const touch = ({ app }: TestApp, ttl: string, headers: Record<string, string> = {}) =>
  app.request('/v1/touch/kv/b/k', { method: 'POST', headers: { 'circlet-ttl': ttl, ...headers } });
const setBucket = ({ app }: TestApp, properties: object) =>
  app.request('/v1/buckets/b', { method: 'PUT', body: JSON.stringify(properties) });
const expiresIn = (test: TestApp, response: Response) => {
  const expires = response.headers.get('circlet-expires');
  return expires === null ? undefined : Date.parse(expires) - test.clock.ms;
};

/** In an `lww` bucket, a value that lost to a concurrent delete. */
async function withLoser() {
  const test = testApp();
  const first = await put(test, 'first');
  await put(test, 'loser');
  test.clock.ms += 10;
  await remove(test, { 'circlet-context': context(first) });
  await setBucket(test, { reconcile: 'lww' });
  return test;
}

describe('touch', () => {
  it('a touch changes the expiry to the millisecond, and leaves the value, tag and time alone', async () => {
    const test = testApp();
    await put(test, 'v', { 'circlet-ttl': '60' });
    const before = await get(test);
    test.clock.ms += 30_400;
    const touched = await touch(test, '100');
    expect(touched.status).toBe(204);
    expect(touched.headers.get('circlet-ttl')).toBe('100');
    expect(expiresIn(test, touched)).toBe(100_000);
    test.clock.ms += 99_999;
    const after = await get(test);
    expect(await after.text()).toBe('v');
    expect(etag(after)).toEqual(etag(before));
    expect(expiresIn(test, after)).toBe(1);
    expect(after.headers.get('last-modified')).toBe(before.headers.get('last-modified'));
    const cached = await test.app.request(PATH, { headers: { 'if-none-match': etag(before) } });
    expect(cached.status).toBe(304);
    expect(expiresIn(test, cached)).toBe(1);
    test.clock.ms += 1;
    expect((await get(test)).status).toBe(404);
  });

  it('a touch with 0 removes the expiry', async () => {
    const test = testApp();
    await put(test, 'v', { 'circlet-ttl': '60' });
    expect((await touch(test, '0')).headers.get('circlet-ttl')).toBeNull();
    test.clock.ms += 1e9;
    const response = await get(test);
    expect(response.status).toBe(200);
    expect(expiresIn(test, response)).toBeUndefined();
  });

  it('a touch of a missing, expired or deleted key is a 404 with a reason, and creates nothing', async () => {
    const test = testApp();
    const expectNothing = async () => {
      expect(await problemOfResponse(await touch(test, '60'))).toMatchObject({
        status: 404,
        reason: 'no_value',
      });
      expect((await get(test)).status).toBe(404);
    };
    await expectNothing();
    await put(test, 'v', { 'circlet-ttl': '1' });
    test.clock.ms += 1_000;
    await expectNothing();
    await put(test, 'v');
    await remove(test);
    await expectNothing();
  });

  it('a value that lost to a delete in an lww bucket counts as missing for a touch and a delete', async () => {
    const test = await withLoser();
    expect((await touch(test, '60')).status).toBe(404);
    expect((await get(test)).status).toBe(404);
    expect((await remove(test)).headers.get('circlet-existed')).toBe('false');
  });

  it.each([
    ['keep', {}],
    ['', {}],
    ['-1', {}],
    ['60', { 'if-match': '"x"' }],
  ])('a touch with the TTL "%s" and the headers %o is a 400', async (ttl, headers) => {
    expect((await touch(testApp(), ttl, headers)).status).toBe(400);
  });

  it('a batch can touch, keep an expiry, and tell whether a deleted key existed', async () => {
    const test = testApp();
    const key = { bucket: 'b', key: 'k' };
    const operations = [
      { op: 'put', ...key, valueBase64: '' },
      { op: 'touch', ...key, ttlSeconds: 5 },
      { op: 'put', ...key, valueBase64: '', keepTtl: true },
      { op: 'get', ...key },
      { op: 'delete', ...key },
      { op: 'touch', ...key, ttlSeconds: 5 },
      { op: 'delete', ...key },
    ];
    const response = await test.app.request('/v1/batch', {
      method: 'POST',
      body: JSON.stringify({ operations }),
    });
    const expiry = { ttlSeconds: 5, expiresAt: new Date(test.clock.ms + 5_000).toISOString() };
    expect(JSON.parse(await response.text()).results).toMatchObject([
      { status: 204 },
      { status: 204, ...expiry },
      { status: 204 },
      { status: 300, siblings: [expiry, expiry] },
      { status: 204, existed: true },
      { status: 404 },
      { status: 204, existed: false },
    ]);
  });
});

describe('Circlet-TTL: keep', () => {
  it.each(['siblings', 'lww'])(
    'puts that keep the expiry do not move it in a %s bucket',
    async (reconcile) => {
      const test = testApp();
      await setBucket(test, { reconcile });
      await put(test, 'v', { 'circlet-ttl': '60' });
      for (let i = 0; i < 10; i++) {
        test.clock.ms += i % 2 === 0 ? 300 : 0;
        const headers: Record<string, string> =
          reconcile === 'lww'
            ? { 'idempotency-key': `${i}` }
            : { 'circlet-context': context(await get(test)) };
        await put(test, `v${i}`, { 'circlet-ttl': 'keep, 5', ...headers });
      }
      const response = await get(test);
      expect(await response.text()).toBe('v9');
      expect(expiresIn(test, response)).toBe(58_500);
    },
  );

  it.each([
    ['a new key', 'keep', undefined, 30_000],
    ['a new key', 'keep, 5', undefined, 5_000],
    ['a value that never expires', 'keep', '0', undefined],
    ['a value that never expires', 'keep, 5', '0', 5_000],
  ])('for %s, "%s" falls back as documented', async (_, ttl, before, expected) => {
    const test = testApp();
    await setBucket(test, { ttlSeconds: 30, reconcile: 'lww' });
    if (before !== undefined) await put(test, 'old', { 'circlet-ttl': before });
    await put(test, 'new', { 'circlet-ttl': ttl });
    expect(expiresIn(test, await get(test))).toBe(expected);
  });

  it('a put that cannot read the expiry writes nothing', async () => {
    const test = testApp();
    test.port.failures.push({ code: 'timeout', need: 2, got: 1, from: 'any', outcome: undefined });
    const problem = await problemOfResponse(await put(test, 'v', { 'circlet-ttl': 'keep' }));
    expect(problem).toMatchObject({ code: 'quorum_unavailable', outcome: 'none' });
    expect((await get(test)).status).toBe(404);
  });
});

import { TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';
import { describe, expect, it } from 'vitest';
import { CLOCK_OFF_MS_MAX } from '../../service/buckets/wall-clock.ts';
import { context, etag, problemOfResponse, type TestApp, testApp } from '../../../testing/app.ts';
import { NODES, nodeReport } from '../../../testing/memory-port.ts';

const PATH = '/v1/kv/b/k';
const put = ({ app }: TestApp, value: string, headers: Record<string, string> = {}) =>
  app.request(PATH, { method: 'PUT', body: value, headers });
const get = ({ app }: TestApp, headers: Record<string, string> = {}) => app.request(PATH, { headers });
const ttlOf = async (test: TestApp) => (await get(test)).headers.get('circlet-ttl');

async function batch({ app }: TestApp, operations: readonly unknown[]): Promise<unknown> {
  const body = JSON.stringify({ operations });
  const headers = { 'content-type': 'application/json' };
  return JSON.parse(await (await app.request('/v1/batch', { method: 'POST', headers, body })).text());
}

describe('expiry', () => {
  it('a value with a TTL reports its remaining lifetime, and is not found once it expires', async () => {
    const test = testApp();
    await put(test, 'v', { 'circlet-ttl': '60' });
    expect(await ttlOf(test)).toBe('60');
    test.clock.ms += 59_999;
    expect(await ttlOf(test)).toBe('1');
    test.clock.ms += 1;
    const gone = await get(test);
    expect((await problemOfResponse(gone)).code).toBe('not_found');
    expect(gone.headers.get('circlet-ttl')).toBeNull();
    const seen = { 'circlet-context': gone.headers.get('circlet-context') ?? '' };
    expect((await put(test, 'w', { ...seen, 'if-match': '*' })).status).toBe(412);
    expect((await put(test, 'w', seen)).status).toBe(204);
    expect(await (await get(test)).text()).toBe('w');
  });

  it('a sibling reports its own TTL, and disappears when it expires', async () => {
    const test = testApp();
    await put(test, 'brief', { 'circlet-ttl': '60' });
    await put(test, 'lasting');
    expect(await (await get(test)).text()).toContain('Circlet-TTL: 60');
    const { siblings } = JSON.parse(await (await get(test, { accept: 'application/json' })).text());
    expect(siblings.map((each: { ttlSeconds?: number }) => each.ttlSeconds).toSorted()).toEqual([
      60,
      undefined,
    ]);
    test.clock.ms += 60_000;
    const last = await get(test);
    expect(last.status).toBe(200);
    expect(await last.text()).toBe('lasting');
    const headers = { 'if-match': etag(last), 'circlet-context': context(last) };
    expect((await put(test, 'next', headers)).status).toBe(204);
    expect(await (await get(test)).text()).toBe('next');
  });

  it("a put without a TTL uses the bucket's default, and a TTL of 0 disables expiry", async () => {
    const test = testApp();
    const body = JSON.stringify({ ttlSeconds: 90 });
    const headers = { 'content-type': 'application/json' };
    expect((await test.app.request('/v1/buckets/b', { method: 'PUT', headers, body })).status).toBe(200);
    await put(test, 'v');
    expect(await ttlOf(test)).toBe('90');
    await test.app.request(PATH, { method: 'DELETE' });
    await put(test, 'v', { 'circlet-ttl': '0', 'if-none-match': '*' });
    expect(await ttlOf(test)).toBeNull();
    const value = { op: 'put', bucket: 'b', valueBase64: '' };
    await batch(test, [
      { ...value, key: 'x' },
      { ...value, key: 'y', ttlSeconds: 5 },
      { ...value, key: 'z', ttlSeconds: 0 },
    ]);
    const keys = ['x', 'y', 'z'].map((key) => ({ op: 'get', bucket: 'b', key }));
    expect(await batch(test, keys)).toMatchObject({
      results: [{ ttlSeconds: 90 }, { ttlSeconds: 5 }, { status: 200 }],
    });
  });

  it.each(['', '-1', '1.5', '1e3', 'soon', `${TTL_SECONDS_MAX + 1}`, '9'.repeat(400)])(
    'a put with the TTL "%s" gets 400 and stores nothing',
    async (ttl) => {
      const test = testApp();
      expect(await problemOfResponse(await put(test, 'v', { 'circlet-ttl': ttl }))).toMatchObject({
        status: 400,
      });
      expect(test.port.keys).toBe(0);
    },
  );

  it('a get does not return 304 once one of the cached siblings has expired', async () => {
    const test = testApp();
    await put(test, 'brief', { 'circlet-ttl': '60' });
    await put(test, 'lasting');
    const cached = { 'if-none-match': etag(await get(test)) };
    expect((await get(test, cached)).status).toBe(304);
    test.clock.ms += 60_000;
    expect((await get(test, cached)).status).toBe(200);
  });

  it("a retry is the same write even if the bucket's default TTL has changed", async () => {
    const test = testApp();
    const once = { 'idempotency-key': 'k' };
    await put(test, 'v', once);
    const headers = { 'content-type': 'application/json' };
    await test.app.request('/v1/buckets/b', { method: 'PUT', headers, body: '{"ttlSeconds": 90}' });
    expect((await put(test, 'v', once)).status).toBe(204);
    expect(await ttlOf(test)).toBeNull();
  });

  it('reusing an Idempotency-Key with another TTL gets 422', async () => {
    const test = testApp();
    await put(test, 'v', { 'idempotency-key': 'k', 'circlet-ttl': '60' });
    expect((await put(test, 'v', { 'idempotency-key': 'k', 'circlet-ttl': '60' })).status).toBe(204);
    expect((await put(test, 'v', { 'idempotency-key': 'k' })).status).toBe(422);
  });

  it("expiry follows the storage nodes' clocks when the coordinator's clock is off", async () => {
    const test = testApp();
    await put(test, 'v', { 'circlet-ttl': '60' });
    const aheadMs = 60_000 + CLOCK_OFF_MS_MAX;
    for (const name of NODES)
      test.port.cluster.status.set(name, {
        reachable: true,
        lastReport: nodeReport({}),
        wallClock: { offsetMs: aheadMs, errorMs: 1 },
      });
    test.clock.ms += 1_000;
    expect((await get(test)).status).toBe(404);
    await put(test, 'w', { 'circlet-ttl': '60' });
    const { headers } = await get(test);
    expect(headers.get('circlet-ttl')).toBe('60');
    expect(headers.get('last-modified')).toBe(new Date(test.clock.ms + aheadMs).toUTCString());
  });
});

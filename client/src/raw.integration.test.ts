import { inspect } from 'node:util';
import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { describe, expect, it } from 'vitest';
import { failureOf, newBucket, textOf } from '../testing/helpers.ts';
import { CircletError, connect } from './index.ts';

const { url, adminUrl } = await clusterForFile();

describe.each([
  ['node:http', undefined],
  ['fetch', fetch],
])('the raw client over %s', (_name, fetch) => {
  const { raw } = connect({ url, fetch });

  it('raw.get returns bytes, type, metadata, TTL and context, for one value and for siblings', async () => {
    const name = newBucket();
    const stored = { contentType: 'text/plain', meta: { city: 'Zürich' } };
    const written = await raw.put(name, 'k', 'Grüße', { ...stored, ttlSeconds: 500 });
    const value = {
      ...stored,
      value: new TextEncoder().encode('Grüße'),
      deleted: false,
      ttlSeconds: expect.closeTo(500, -2),
      lastModified: expect.stringMatching(/^\d{4}-.*Z$/),
    };
    expect(await raw.get(name, 'k')).toMatchObject({ siblings: [value], etag: written.etag, omitted: 0 });
    await raw.put(name, 'k', 'other');
    const both = await raw.get(name, 'k');
    expect(both.conflict?.reason).toBe('concurrent_writes');
    expect(both.siblings).toHaveLength(2);
    expect(both.siblings).toContainEqual(expect.objectContaining(value));
    await raw.delete(name, 'k', { context: both.context });
    expect(await raw.get(name, 'k')).toMatchObject({ siblings: [], context: expect.any(String) });
  });

  it('a raw put with replace leaves one value, alone or in a batch, and one without it is warned', async () => {
    const bucket = newBucket();
    const put = { op: 'put', bucket, key: 'k', value: 'b' } as const;
    const once = { ...put, replace: true, idempotencyKey: 'once' };
    await raw.put(bucket, 'k', 'a', { w: 'all' });
    expect(await raw.batch([put, once, once])).toMatchObject([
      { warning: expect.stringMatching(/^sibling: /) },
      {},
      { replayed: true },
    ]);
    expect((await raw.get(bucket, 'k')).siblings).toHaveLength(1);
    for (const atomic of [false, true]) {
      const { etag } = await raw.put(bucket, 'k', 'c', { replace: true, atomic });
      expect(await raw.get(bucket, 'k', { atomic })).toMatchObject({ etag, siblings: [{ etag }] });
    }
  });

  it('raw writes of an ordinary key apply ifMatch beside a context', async () => {
    const name = newBucket();
    const { etag, context } = await raw.put(name, 'k', 'first');
    const failed = { code: 'precondition_failed', outcome: 'none', retryable: false, problem: { etag } };
    expect(await failureOf(raw.delete(name, 'k', { context, ifMatch: '"other"' }))).toMatchObject(failed);
    await raw.put(name, 'k', 'second', { context, ifMatch: etag });
    expect((await raw.get(name, 'k')).siblings.map(({ value }) => textOf(value))).toEqual(['second']);
  });

  it('other conditions on an ordinary key are refused before anything is sent', async () => {
    const proxy = await proxyTo(url);
    const client = connect({ url: proxy.url }).raw;
    for (const write of [
      () => client.put('b', 'k', 'v', { ifAbsent: true }),
      () => client.put('b', 'k', 'v', { ifAbsent: true, context: 'c' }),
      () => client.put('b', 'k', 'v', { ifMatch: '*', replace: true }),
      () => client.delete('b', 'k', { ifMatch: '"1"' }),
    ])
      expect(await failureOf(write())).toMatchObject({
        code: 'invalid_parameter',
        outcome: 'none',
        message: expect.stringContaining('atomic: true'),
      });
    expect(proxy.seen).toEqual([]);
  });

  it('raw writes use the idempotency key and sequence number of the caller', async () => {
    const name = newBucket();
    await raw.put(name, 'k', 'v', { idempotencyKey: 'writer', sequence: 2 });
    const [late] = await raw.batch([
      { op: 'put', bucket: name, key: 'k', value: 'v', idempotencyKey: 'writer', sequence: 1 },
    ]);
    expect(late).toMatchObject({ code: 'sequence_passed' });
  });

  it('a header or token that HTTP cannot carry is refused without being quoted', async () => {
    const badToken = connect({ url, fetch, token: 'private-token\n' }).raw.put('b', 'k', '');
    const badMeta = raw.put('b', 'k', '', { meta: { note: 'private-🏔' } });
    for (const error of await Promise.all([badToken, badMeta].map(failureOf))) {
      expect(error).toMatchObject({ code: 'invalid_parameter', outcome: 'none' });
      expect(inspect(error)).not.toContain('private-');
    }
  });

  it('the client keeps the path prefix of a URL', async () => {
    const proxy = await proxyTo(url);
    await failureOf(connect({ url: `${proxy.url}/prefix/`, fetch }).raw.cluster());
    expect(proxy.seen[0]?.path).toBe('/prefix/v1/cluster');
  });
});

describe('the raw client', () => {
  const { raw } = connect({ url });

  it('raw.batch runs the operations on one key in order, and gives a bad operation its own error', async () => {
    const at = { bucket: newBucket(), key: 'k' };
    const results = await raw.batch([
      { op: 'put', ...at, value: 'v' },
      { op: 'get', ...at },
      { op: 'put', ...at, key: '..', value: 'v' },
      { op: 'touch', ...at, ttlSeconds: 500 },
      { op: 'delete', ...at },
      { op: 'get', ...at },
      { op: 'touch', ...at, ttlSeconds: 500 },
    ]);
    const summary = results.map((each) => (each instanceof CircletError ? each.code : each.siblings.length));
    expect(summary).toEqual([0, 1, 'invalid_key', 0, 0, 0, 'not_found']);
  });

  it('each quorum comes from the call, then from the bucket handle, then from the client', async () => {
    const proxy = await proxyTo(url);
    const client = connect({ url: proxy.url, r: 1, w: 1, sloppy: false, timeoutMs: 9000 });
    await client.bucket('b', { r: 2, w: 2 }).get('k', { r: 'all', w: undefined });
    expect(proxy.seen[0]?.query.toString()).toBe('r=all&w=2&sloppy=false&timeout=9000');
  });

  it('the explain option explains a write, a read of a missing key and a failed condition', async () => {
    const name = newBucket();
    const explain = true;
    expect((await raw.get(name, 'k', { explain })).explanation?.operations).toMatchObject([{ does: 'read' }]);
    expect((await raw.put(name, 'k', '', { explain, w: 3 })).explanation?.operations).toMatchObject([
      { need: 3 },
    ]);
    const { context } = await raw.get(name, 'k');
    const error = await failureOf(raw.put(name, 'k', '', { explain, context, ifMatch: '"other"' }));
    expect(error.explanation?.traceId).toBe(error.traceId);
  });

  it.each([
    [{ siblings: 7 }, 'siblings is not a list'],
    [{ siblings: [{ valueBase64: 'a*b' }] }, 'valueBase64 is not base64'],
    [{ siblings: [7] }, 'siblings[] is not an object'],
    ['--boundary', 'not JSON'],
  ])('a 300 response with the malformed body %j is refused', async (body, message) => {
    const proxy = await proxyTo(url);
    proxy.next(respond(300, body));
    await expect(connect({ url: proxy.url }).raw.get('b', 'k')).rejects.toThrow(message);
  });

  it('raw.keyPage lists keys page by page', async () => {
    const name = newBucket();
    for (const key of ['a', 'b', 'c']) await raw.put(name, key, key, { w: 'all' });
    const first = await raw.keyPage(name, { limit: 2 });
    expect(first).toMatchObject({ keys: ['a', 'b'], complete: true });
    const last = await raw.keyPage(name, { cursor: first.cursor, values: true });
    expect(last).toMatchObject({
      keys: ['c'],
      cursor: undefined,
      objects: [{ siblings: [{ value: Uint8Array.of(99) }] }],
    });
  });

  it('the raw client reads and writes bucket properties, and describes the cluster', async () => {
    const name = newBucket();
    const bucket = await raw.setBucket(name, { reconcile: 'lww' });
    expect(bucket.properties).toEqual({ reconcile: 'lww' });
    expect(await raw.getBucket(name)).toEqual(bucket);
    expect(await raw.buckets()).toContainEqual(bucket);
    expect(await raw.cluster()).toMatchObject({ replicas: 3, nodes: { up: 3 } });
    const names = (await raw.nodes()).map((node) => node.name);
    expect((await raw.locate(name, 'a/b')).preferenceList.map(({ node }) => node).toSorted()).toEqual(names);
  });

  it('raw.request reaches other routes', async () => {
    const admin = connect({ url: adminUrl }).raw;
    expect(JSON.parse(textOf((await admin.request({ path: '/v1/hints' })).body))).toMatchObject({
      hints: [],
    });
    const bad = admin.request({
      method: 'POST',
      path: '/v1/changes',
      headers: { 'Content-Type': 'application/json' },
      body: '{}',
    });
    expect(await failureOf(bad)).toMatchObject({ status: 400, outcome: 'none' });
    expect((await failureOf(admin.request({ path: 'v1/hints' }))).message).toContain('begin with a slash');
  });
});

describe('connect', () => {
  it.each([
    [{ url: undefined }, 'url must be'],
    [{ url: [] }, 'url must be'],
    [{ url: 'localhost:8080' }, 'url must be'],
    [{ url: 'http://user:private@127.0.0.1' }, 'no credentials'],
    [{ url, retry: { attempts: 0 } }, 'at least 1'],
    [{ url, traceparent: 'text' }, 'must be a function'],
  ])('connect refuses the invalid options of case %#', (options, cause) => {
    expect(() => connect(options as never)).toThrow(cause);
  });
});

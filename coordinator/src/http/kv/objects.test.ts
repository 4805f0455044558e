import { contextSchema } from '@circlet/shared/causality/context.ts';
import { Writer } from '@circlet/shared/codec/bytes.ts';
import { siphash, sipKey } from '@circlet/shared/hash/siphash.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Failure } from '../../core/client.ts';
import {
  context,
  CONTEXT_KEYS,
  EPOCH_MS,
  etag,
  problemOfResponse,
  type TestApp,
  testApp,
} from '../../../testing/app.ts';
import { MemoryCluster, MemoryPort, restrictedTo } from '../../../testing/memory-port.ts';
import { readMultipart } from '../../../testing/multipart.ts';

const PATH = '/v1/kv/b/k';
const KEY = fullKey(Buffer.from('b'), Buffer.from('k'));

const put = (
  { app }: TestApp,
  body: string | Uint8Array<ArrayBuffer> | null,
  headers: Record<string, string> = {},
  path = PATH,
) => app.request(path, { method: 'PUT', body, headers });
const get = ({ app }: TestApp, headers: Record<string, string> = {}, path = PATH) =>
  app.request(path, { headers });
const remove = ({ app }: TestApp, headers: Record<string, string> = {}, path = PATH) =>
  app.request(path, { method: 'DELETE', headers });

/** A second cluster that shares the first one's secrets file. */
class PortOfAnotherCluster extends MemoryPort {
  override readonly cluster = new (class extends MemoryCluster {
    override readonly clusterId = 'another';
  })();
}

const actors = Array.from({ length: 10_000 }, (_, i) => `node.AAAAAAAAAAA.${i.toString(36)}`).toSorted();
const ACTORS = { actors, ranges: actors.map(() => [1, 1]) };

/** Returns a correctly signed token for this key, with arbitrary content. */
function signedToken(write: (writer: Writer) => void): string {
  const writer = new Writer();
  writer.u8(4);
  writer.latin1('test');
  writer.varint(KEY.length);
  writer.bytes(KEY);
  const start = writer.size;
  writer.u8(2);
  writer.u8(2);
  writer.latin1('k1');
  write(writer);
  writer.bytes(siphash(CONTEXT_KEYS.get('k1') ?? sipKey(new Uint8Array(16)), writer.view()));
  return Buffer.from(writer.finish().subarray(start)).toString('base64url');
}

async function siblings(response: Response) {
  expect(response.status).toBe(300);
  const body = new Uint8Array(await response.arrayBuffer());
  return readMultipart(response.headers.get('content-type') ?? '', body);
}

/** Returns an app whose key has two siblings. */
async function withTwoSiblings() {
  const test = testApp();
  await put(test, 'red', { 'content-type': 'text/plain', 'circlet-meta-n': '1' });
  await put(test, 'blue', { 'content-type': 'text/x-blue' });
  return test;
}

describe('puts', () => {
  it('a put returns 204 with a context and an ETag, and a get returns the value unchanged', async () => {
    const test = testApp();
    const written = await put(test, 'hello', { 'content-type': 'text/x-note', 'circlet-meta-author': 'ann' });
    expect(written.status).toBe(204);
    expect(await written.text()).toBe('');
    const read = await get(test);
    expect(read.status).toBe(200);
    expect(await read.text()).toBe('hello');
    expect(read.headers.get('content-type')).toBe('text/x-note');
    expect(read.headers.get('circlet-meta-author')).toBe('ann');
    expect(read.headers.get('last-modified')).toBe(new Date(EPOCH_MS).toUTCString());
    expect(etag(read)).toBe(etag(written));
    expect(context(read)).toBe(context(written));
  });

  it('a put stores any bytes under any valid key', async () => {
    const test = testApp();
    await fc.assert(
      fc.property(
        fc.uint8Array({ maxLength: 300 }),
        fc.string({ unit: 'binary', minLength: 1, maxLength: 40 }),
        async (value, key) => {
          fc.pre(!key.includes('\0') && key !== '.' && key !== '..');
          const path = `/v1/kv/b/${encodeURIComponent(key)}`;
          const before = await get(test, {}, path);
          const token = before.headers.get('circlet-context');
          expect(
            (await put(test, value, token === null ? {} : { 'circlet-context': token }, path)).status,
          ).toBe(204);
          expect(new Uint8Array(await (await get(test, {}, path)).arrayBuffer())).toEqual(value);
        },
      ),
    );
  });

  it('a put may be empty, and its content type defaults to application/octet-stream', async () => {
    const test = testApp();
    await put(test, new Uint8Array(0));
    const read = await get(test);
    expect(read.status).toBe(200);
    expect(read.headers.get('content-type')).toBe('application/octet-stream');
    expect(await read.text()).toBe('');
  });

  it('a put stores a multipart body like any other value', async () => {
    const test = testApp();
    const body = Array.from({ length: 10_000 }, () => '--x\r\n\r\npart\r\n').join('');
    await put(test, body, { 'content-type': 'multipart/form-data; boundary=x' });
    expect(await (await get(test)).text()).toBe(body);
  });

  it('a put at the value limit succeeds, and one byte more gets 413', async () => {
    const test = testApp({ limits: { valueBytes: 1_000 } });
    expect((await put(test, new Uint8Array(1_000))).status).toBe(204);
    const refused = await put(test, new Uint8Array(1_001), {}, '/v1/kv/b/other');
    expect(refused.status).toBe(413);
    expect(await problemOfResponse(refused)).toMatchObject({ code: 'value_too_large' });
    expect(test.port.keys).toBe(1);
  });

  it("a put is timestamped with the coordinator's clock, in whole milliseconds", async () => {
    const test = testApp();
    test.clock.ms = 1_234.56;
    await put(test, 'x');
    const [request] = test.port.submitted;
    expect(request).toMatchObject({
      kind: 'write',
      write: { writtenAtMs: 1_234, deleted: false, keyed: false },
    });
  });

  it('a put with returnvalue=1 responds like a get', async () => {
    const test = testApp();
    await put(test, 'one');
    const response = await put(test, 'two', {}, `${PATH}?returnvalue=1`);
    expect((await siblings(response)).map(({ body }) => body.toString()).toSorted()).toEqual(['one', 'two']);
    const third = await put(test, 'three', { 'circlet-context': context(response) }, `${PATH}?returnvalue=1`);
    expect(third.status).toBe(200);
    expect(await third.text()).toBe('three');
  });

  it('a put with returnvalue=1 gets 204 if its value is deleted before it is read back', async () => {
    const test = testApp();
    await put(test, 'x');
    await remove(test);
    const { state } = { state: test.port.stateOf(KEY) };
    test.port.submit = async () => ({
      kind: 'read',
      read: { state, context: { history: state.history, writes: [] }, atMs: 0 },
    });
    expect((await put(test, 'y', {}, `${PATH}?returnvalue=1`)).status).toBe(204);
  });
});

describe('metadata', () => {
  it('metadata is returned under its names, including Latin-1 values and __proto__', async () => {
    const test = testApp();
    await put(test, 'x', {
      'Circlet-Meta-Color': 'gr\u00fcn',
      'circlet-meta-a.b': '1, 2',
      'circlet-meta-__proto__': 'p',
    });
    const read = await get(test);
    expect(read.headers.get('circlet-meta-color')).toBe('grün');
    expect(read.headers.get('circlet-meta-a.b')).toBe('1, 2');
    expect(read.headers.get('circlet-meta-__proto__')).toBe('p');
    await put(test, 'y');
    const json: { siblings: { meta: object }[] } = JSON.parse(
      await (await get(test, { accept: 'application/json' })).text(),
    );
    expect(JSON.stringify(json)).toContain('"__proto__":"p"');
  });

  it('a retry with its metadata headers in another order is the same write', async () => {
    const test = testApp();
    const first = await put(test, 'x', {
      'idempotency-key': '1',
      'circlet-meta-a': '1',
      'circlet-meta-b': '2',
    });
    const again = await put(test, 'x', {
      'circlet-meta-b': '2',
      'circlet-meta-a': '1',
      'idempotency-key': '1',
    });
    expect(etag(again)).toBe(etag(first));
  });

  it.each<[string, Record<string, string>]>([
    ['metadata over 4 KiB', { 'circlet-meta-a': 'x'.repeat(2_100), 'circlet-meta-b': 'x'.repeat(2_100) }],
    ['metadata without a name', { 'circlet-meta-': 'x' }],
    ['a content type over 256 bytes', { 'content-type': `text/${'x'.repeat(252)}` }],
  ])('a put with %s gets 400', async (_, headers) => {
    const test = testApp();
    const refused = await put(test, 'x', headers);
    expect(refused.status).toBe(400);
    expect(await problemOfResponse(refused)).toMatchObject({ code: 'invalid_parameter' });
    expect(test.port.submitted).toHaveLength(0);
  });
});

describe('gets with siblings', () => {
  it('a get of siblings returns 300, with one part each and a context that covers them all', async () => {
    const test = await withTwoSiblings();
    const response = await get(test);
    const parts = await siblings(response.clone());
    expect(
      parts.map(({ body, headers }) => `${headers['content-type']} ${body.toString()}`).toSorted(),
    ).toEqual(['text/plain red', 'text/x-blue blue']);
    expect(parts.find(({ body }) => body.toString() === 'red')?.headers['circlet-meta-n']).toBe('1');
    expect(new Set(parts.map(({ headers }) => headers['etag'])).size).toBe(2);
    expect((await put(test, 'violet', { 'circlet-context': context(response) })).status).toBe(204);
    const resolved = await get(test);
    expect(resolved.status).toBe(200);
    expect(await resolved.text()).toBe('violet');
  });

  it('a get of siblings returns JSON if the client accepts it', async () => {
    const test = await withTwoSiblings();
    const response = await get(test, { accept: 'application/json' });
    expect(response.status).toBe(300);
    expect(response.headers.get('content-type')).toBe('application/json');
    expect(response.headers.get('vary')).toBe('Accept');
    const json: { context: string; siblings: { valueBase64: string }[] } = JSON.parse(await response.text());
    expect(json.context).toBe(context(response));
    expect(json.siblings.toSorted((a, b) => (a.valueBase64 < b.valueBase64 ? -1 : 1))).toMatchObject([
      {
        contentType: 'text/x-blue',
        deleted: false,
        meta: {},
        lastModified: new Date(EPOCH_MS).toISOString(),
      },
      { contentType: 'text/plain', deleted: false, meta: { n: '1' } },
    ]);
    expect(
      json.siblings.map(({ valueBase64 }) => Buffer.from(valueBase64, 'base64').toString()).toSorted(),
    ).toEqual(['blue', 'red']);
  });

  it.each([
    [undefined, 'multipart/mixed'],
    ['*/*', 'multipart/mixed'],
    ['text/html', 'multipart/mixed'],
    ['application/json, text/plain, */*', 'application/json'],
    ['APPLICATION/JSON;q=0.5', 'application/json'],
    ['application/json;q=0', 'multipart/mixed'],
    ['multipart/mixed, application/json;q=0.5', 'multipart/mixed'],
    ['multipart/mixed;q=0.1, application/json;q=0.5', 'application/json'],
    [';;,,q=', 'multipart/mixed'],
  ])('with Accept %s, siblings are returned as %s', async (accept, type) => {
    const test = await withTwoSiblings();
    const response = await get(test, accept === undefined ? {} : { accept });
    expect(response.headers.get('content-type')).toMatch(type);
  });

  // @rule 17
  it('a concurrent delete is returned as its own part beside a live value', async () => {
    const test = testApp();
    const seen = context(await put(test, 'old'));
    await put(test, 'new', { 'circlet-context': seen });
    expect((await remove(test, { 'circlet-context': seen })).status).toBe(204);
    const parts = await siblings(await get(test));
    expect(
      parts
        .map(({ headers, body }) => `${headers['circlet-deleted'] ?? 'live'} ${body.toString()}`)
        .toSorted(),
    ).toEqual(['live new', 'true ']);
    const json = await (await get(test, { accept: 'application/json' })).text();
    expect(
      JSON.parse(json)
        .siblings.map((each: { deleted: boolean }) => each.deleted)
        .toSorted(),
    ).toEqual([false, true]);
  });

  // @rule 3
  it('a get omits and counts siblings beyond 8 MiB, and its context does not replace them', async () => {
    const test = testApp();
    for (let i = 0; i < 20; i++) await put(test, new Uint8Array(500 * 1024).fill(i));
    const response = await get(test);
    const parts = await siblings(response.clone());
    const omitted = Number(response.headers.get('circlet-siblings-omitted'));
    expect(omitted).toBeGreaterThan(0);
    expect(parts.length + omitted).toBe(20);
    expect((await response.arrayBuffer()).byteLength).toBeLessThan(8.1 * 1024 * 1024);
    await put(test, 'merged', { 'circlet-context': context(response) });
    expect(test.port.stateOf(KEY).siblings).toHaveLength(omitted + 1);
  });

  it('a key with 1,000 siblings rejects another, and a get returns a usable context', async () => {
    const test = testApp();
    for (let i = 0; i < 1_000; i++) expect((await put(test, 'x')).status).toBe(204);
    const full = await put(test, 'x');
    expect(full.status).toBe(409);
    expect(await problemOfResponse(full)).toMatchObject({ code: 'too_many_siblings' });
    expect(test.port.stateOf(KEY).siblings).toHaveLength(1_000);
    expect((await put(test, 'x', {}, '/v1/kv/b/other')).status).toBe(204);
    const response = await get(test);
    expect(response.status).toBe(300);
    expect((await response.clone().arrayBuffer()).byteLength).toBeLessThan(1024 * 1024);
    expect(context(response).length).toBeLessThan(13 * 1024);
    expect((await put(test, 'merged', { 'circlet-context': context(response) })).status).toBe(204);
  });
});

describe('gets without a value', () => {
  it('a get of a key that was never written returns 404 without a context', async () => {
    const response = await get(testApp());
    expect(response.status).toBe(404);
    expect(response.headers.get('circlet-context')).toBeNull();
    expect(await problemOfResponse(response)).toMatchObject({ code: 'not_found' });
  });

  // @rule 17
  it('a get of a deleted key returns 404 with a context for recreating it', async () => {
    const test = testApp();
    await put(test, 'x');
    await remove(test);
    const response = await get(test);
    expect(response.status).toBe(404);
    expect((await put(test, 'again', { 'circlet-context': context(response) })).status).toBe(204);
    const read = await get(test);
    expect(read.status).toBe(200);
    expect(await read.text()).toBe('again');
  });
});

describe('HEAD', () => {
  it.each([
    ['200', '5'],
    ['300', undefined],
    ['304', undefined],
    ['404', undefined],
  ])('HEAD has the status and headers of GET, and no body (%s)', async (kind, length) => {
    const test = testApp();
    if (kind !== '404') await put(test, 'value', { 'circlet-meta-a': 'b' });
    if (kind === '300') await put(test, 'other');
    const headers: Record<string, string> = kind === '304' ? { 'if-none-match': etag(await get(test)) } : {};
    const read = await get(test, headers);
    const head = await test.app.request(PATH, { method: 'HEAD', headers });
    expect(`${head.status}`).toBe(kind);
    expect(await head.text()).toBe('');
    const { 'content-type': type, ...others } = Object.fromEntries(head.headers);
    const stated = others['content-length'];
    const { 'content-type': wantedType, ...wanted } = Object.fromEntries(read.headers);
    for (const responseHeaders of [others, wanted])
      responseHeaders['circlet-trace-id'] = 'differs per request';
    // Each multipart response has a new random boundary.
    expect(type?.split(';')[0]).toBe(wantedType?.split(';')[0]);
    expect(others).toEqual(wanted);
    expect(Number(stated ?? 0)).toBe((await read.arrayBuffer()).byteLength);
    expect(length ?? stated).toBe(stated);
  });
});

describe('deletes', () => {
  it('a delete returns 204 whether or not the key has a value, and a get then returns 404', async () => {
    const test = testApp();
    const nothing = await remove(test);
    expect(nothing.status).toBe(204);
    expect(nothing.headers.get('circlet-context')).toBeNull();
    await put(test, 'x');
    const gone = await remove(test);
    expect(gone.status).toBe(204);
    expect(context(gone)).not.toBe('');
    expect((await get(test)).status).toBe(404);
  });

  it('a delete with a context removes the covered values and spares concurrent ones', async () => {
    const test = testApp();
    const seen = context(await put(test, 'old'));
    await put(test, 'concurrent');
    await remove(test, { 'circlet-context': seen });
    const bodies = (await siblings(await get(test))).map(
      ({ body, headers }) => headers['circlet-deleted'] ?? body.toString(),
    );
    expect(bodies.toSorted()).toEqual(['concurrent', 'true']);
  });

  it('a delete with returnvalue=1 is refused, and deletes nothing', async () => {
    const test = testApp();
    await put(test, 'x');
    expect(await problemOfResponse(await remove(test, {}, `${PATH}?returnvalue=1`))).toMatchObject({
      reason: 'returnvalue',
      detail: expect.stringContaining('/v1/atomic'),
    });
    expect((await get(test)).status).toBe(200);
  });
});

describe('causal contexts', () => {
  it('a put with an old context creates a sibling, and one with the current context replaces the value', async () => {
    const test = testApp();
    const first = context(await put(test, 'one'));
    const second = context(await put(test, 'two', { 'circlet-context': first }));
    await put(test, 'late', { 'circlet-context': first });
    expect(await siblings(await get(test))).toHaveLength(2);
    await put(test, 'three', { 'circlet-context': second });
    expect((await siblings(await get(test))).map(({ body }) => body.toString()).toSorted()).toEqual([
      'late',
      'three',
    ]);
  });

  it('the context stays small over a chain of puts, each of which replaces the last', async () => {
    const test = testApp();
    let token = context(await put(test, '0'));
    for (let i = 1; i <= 700; i++) token = context(await put(test, `${i}`, { 'circlet-context': token }));
    expect(token.length).toBeLessThan(6_000);
    const read = await get(test, { 'circlet-context': token });
    expect(read.status).toBe(200);
    expect(await read.text()).toBe('700');
  });

  it('a get with a context returns data at least as new, or 503 stale_replicas', async () => {
    const test = testApp();
    const seen = context(await put(test, 'x'));
    expect((await get(test, { 'circlet-context': seen })).status).toBe(200);
    test.port.alter(KEY, () => restrictedTo([]));
    const stale = await get(test, { 'circlet-context': seen });
    expect(stale.status).toBe(503);
    const problem = await problemOfResponse(stale);
    expect(problem).toMatchObject({ code: 'stale_replicas' });
    expect(problem.outcome).toBeUndefined();
  });

  it.each<[string, (token: string) => string, string]>([
    ['random bytes', () => 'c29tZSByYW5kb20gYnl0ZXMgdGhhdCBhcmUgbG9uZyBlbm91Z2ggdG8gYmU', 'malformed'],
    ['truncated', (token) => Buffer.from(token, 'base64url').subarray(0, -3).toString('base64url'), 'forged'],
    [
      'bit-flipped',
      (token) => (token.at(20) === 'A' ? '' : `${token.slice(0, 20)}A${token.slice(21)}`),
      'forged',
    ],
  ])(
    'an invalid context (%s) gets 400 on get, put and delete, and changes nothing',
    async (_, damage, reason) => {
      const test = testApp();
      const token = damage(context(await put(test, 'x')));
      const before = test.port.stateOf(KEY);
      const headers = { 'circlet-context': token };
      for (const response of [
        await get(test, headers),
        await put(test, 'y', headers),
        await remove(test, headers),
      ]) {
        expect(response.status).toBe(400);
        expect(await problemOfResponse(response)).toMatchObject({ code: 'invalid_context', reason });
      }
      expect(test.port.stateOf(KEY)).toBe(before);
      expect(test.port.submitted).toHaveLength(1);
    },
  );

  it.each(['another key', 'another cluster'])(
    'a context of %s gets 400 on get, put and delete, and changes nothing',
    async (origin) => {
      const test = testApp();
      await put(test, 'x');
      const other = origin === 'another key' ? test : testApp({ port: new PortOfAnotherCluster() });
      const token = context(await put(other, 'x', {}, origin === 'another key' ? '/v1/kv/b/other' : PATH));
      const before = test.port.stateOf(KEY);
      const submitted = test.port.submitted.length;
      const headers = { 'circlet-context': token };
      for (const response of [
        await get(test, headers),
        await put(test, 'y', headers),
        await remove(test, headers),
      ]) {
        expect(response.status).toBe(400);
        expect(await problemOfResponse(response)).toMatchObject({
          code: 'invalid_context',
          reason: 'forged',
        });
      }
      expect(test.port.stateOf(KEY)).toBe(before);
      expect(test.port.submitted).toHaveLength(submitted);
    },
  );

  it.each<[string, (writer: Writer) => void]>([
    ['10,000 actors', (writer) => contextSchema.write(writer, { history: ACTORS, writes: [] })],
    ['a claim of 2^32 actors', (writer) => writer.varint(2 ** 32)],
    [
      'a counter of 2^63',
      (writer) => {
        writer.varint(1);
        writer.varint(20);
        writer.latin1('node-1.AAAAAAAAAAA.1');
        writer.varint(1);
        writer.bytes(Uint8Array.from([...Array<number>(9).fill(0x80), 0x01]));
        writer.varint(0);
        writer.varint(0);
      },
    ],
  ])('a correctly signed context with %s gets 400 and changes nothing', async (_, write) => {
    const test = testApp();
    await put(test, 'x');
    const headers = { 'circlet-context': signedToken(write) };
    for (const response of [
      await get(test, headers),
      await put(test, 'y', headers),
      await remove(test, headers),
    ]) {
      expect(response.status).toBe(400);
      expect(await problemOfResponse(response)).toMatchObject({
        code: 'invalid_context',
        reason: 'malformed',
      });
    }
    expect(test.port.submitted).toHaveLength(1);
  });
});

describe('preconditions of a write', () => {
  it('a write with If-None-Match, or with If-Match and no context, is refused and pointed to atomic keys', async () => {
    const test = testApp();
    const first = await put(test, 'one');
    for (const headers of [
      { 'if-none-match': '*' },
      { 'if-none-match': '*', 'circlet-context': context(first) },
      { 'if-match': '*' },
      { 'if-match': etag(first) },
    ])
      for (const response of [await put(test, 'two', headers), await remove(test, headers)])
        expect(await problemOfResponse(response)).toMatchObject({
          status: 400,
          detail: expect.stringContaining('/v1/atomic'),
        });
    expect(await (await get(test)).text()).toBe('one');
  });

  it('a write with a context and If-Match goes ahead if the tag matches, and otherwise gets 412', async () => {
    const test = testApp();
    const first = etag(await put(test, 'one'));
    const ifMatch = async (tags: (current: string) => string) => {
      const read = await get(test);
      return { 'circlet-context': context(read), 'if-match': tags(read.headers.get('etag') ?? '') };
    };
    expect((await put(test, 'two', await ifMatch(() => first))).status).toBe(204);
    expect(await (await get(test)).text()).toBe('two');
    expect((await put(test, 'three', await ifMatch(() => first))).status).toBe(412);
    expect((await put(test, 'four', await ifMatch((tag) => `, "zz" ,,${tag},`))).status).toBe(204);
    expect((await put(test, 'five', await ifMatch(() => '*'))).status).toBe(204);
    expect((await remove(test, await ifMatch(() => first))).status).toBe(412);
    expect((await remove(test, await ifMatch((tag) => tag))).status).toBe(204);
    expect((await put(test, 'six', await ifMatch(() => '*'))).status).toBe(412);
  });

  it('with an Idempotency-Key, a delete needs a context', async () => {
    const test = testApp();
    await put(test, 'one');
    expect(await problemOfResponse(await remove(test, { 'idempotency-key': 'i' }))).toMatchObject({
      code: 'invalid_parameter',
      reason: 'circlet_context',
    });
    expect(await (await get(test)).text()).toBe('one');
  });

  it('a weak ETag never matches on a write, and the refusal names the header with the strong one', async () => {
    const test = testApp();
    const first = await put(test, 'one');
    const refused = await put(test, 'two', {
      'circlet-context': context(first),
      'if-match': `W/${etag(first)}`,
    });
    expect(await refused.json()).toMatchObject({
      status: 412,
      detail: expect.stringContaining('Circlet-ETag'),
    });
  });

  it.each<Record<string, string>>([
    { 'if-match': 'garbage' },
    { 'if-match': '"unclosed' },
    { 'if-match': '' },
    { 'if-match': '"a" "b"' },
    { 'if-match': '"a", b' },
    { 'if-match': ',' },
    { 'if-match': '*, "a"' },
    { 'if-none-match': '"a"' },
    { 'if-none-match': 'garbage' },
    { 'if-match': '"a"', 'if-none-match': '*' },
    { 'if-unmodified-since': 'Mon, 23 Nov 2026 12:00:00 GMT' },
    { 'content-range': 'bytes 0-1/2' },
  ])('a write with the unsupported condition %j gets 400 and is not sent', async (headers) => {
    const test = testApp();
    for (const response of [await put(test, 'x', headers), await remove(test, headers)]) {
      expect(response.status).toBe(400);
      expect(await problemOfResponse(response)).toMatchObject({ code: 'invalid_parameter' });
    }
    expect(test.port.submitted).toHaveLength(0);
  });
});

describe('preconditions of a get', () => {
  it('a get with the current ETag in If-None-Match returns 304, for one value or several', async () => {
    const test = testApp();
    const first = etag(await put(test, 'one'));
    const response = await get(test, { 'if-none-match': first });
    expect(response.status).toBe(304);
    expect(await response.text()).toBe('');
    expect(etag(response)).toBe(first);
    expect(context(response)).not.toBe('');
    expect((await get(test, { 'if-none-match': `W/${first}` })).status).toBe(304);
    expect((await get(test, { 'if-none-match': `"a", ${first}` })).status).toBe(304);
    expect((await get(test, { 'if-none-match': '*' })).status).toBe(304);
    expect((await get(test, { 'if-none-match': '"other"' })).status).toBe(200);
    await put(test, 'two');
    expect((await get(test, { 'if-none-match': first })).status).toBe(300);
    expect((await get(test, { 'if-none-match': etag(await get(test)) })).status).toBe(304);
  });

  it('a get with another ETag in If-Match returns 412', async () => {
    const test = testApp();
    const first = etag(await put(test, 'one'));
    expect((await get(test, { 'if-match': first })).status).toBe(200);
    expect((await get(test, { 'if-match': '"other"' })).status).toBe(412);
  });

  it('a get of a missing key returns 404 regardless of its conditions', async () => {
    expect((await get(testApp(), { 'if-none-match': '*', 'if-match': '"a"' })).status).toBe(404);
  });

  it('a get with a malformed condition returns 400, and one with Range returns the whole value', async () => {
    const test = testApp();
    await put(test, 'value');
    for (const [name, reason] of [
      ['if-none-match', 'if_none_match'],
      ['if-match', 'if_match'],
    ] as const) {
      const refused = await get(test, { [name]: 'garbage' });
      expect(refused.status).toBe(400);
      expect(await problemOfResponse(refused)).toMatchObject({ code: 'invalid_parameter', reason });
    }
    expect(test.port.submitted).toHaveLength(1);
    const ranged = await get(test, { range: 'bytes=0-1' });
    expect(ranged.status).toBe(200);
    expect(await ranged.text()).toBe('value');
  });
});

describe('idempotency', () => {
  it('a put retried with its Idempotency-Key is one write, with one value and one ETag', async () => {
    const test = testApp();
    const first = await put(test, 'x', { 'idempotency-key': 'order-1' });
    const again = await put(test, 'x', { 'idempotency-key': 'order-1' });
    expect(etag(again)).toBe(etag(first));
    expect(test.port.stateOf(KEY).siblings).toHaveLength(1);
    expect(test.port.stateOf(KEY).siblings[0]?.dots).toHaveLength(1);
  });

  it('a retried conditional put passes again, although its first attempt changed the value', async () => {
    const test = testApp();
    const first = await put(test, 'x');
    const matching = { 'circlet-context': context(first), 'if-match': etag(first), 'idempotency-key': '2' };
    expect((await put(test, 'y', matching)).status).toBe(204);
    expect((await put(test, 'y', matching)).status).toBe(204);
    expect(await (await get(test)).text()).toBe('y');
    // A different write with the same condition fails.
    expect((await put(test, 'z', { ...matching, 'idempotency-key': '3' })).status).toBe(412);
  });

  it('a delete retried with its Idempotency-Key spares a value written since', async () => {
    const test = testApp();
    const headersOfDelete = { 'idempotency-key': '1', 'circlet-context': context(await put(test, 'old')) };
    expect((await remove(test, headersOfDelete)).status).toBe(204);
    await put(test, 'new');
    expect((await remove(test, headersOfDelete)).status).toBe(204);
    const bodies = (await siblings(await get(test))).map(
      ({ body, headers }) => headers['circlet-deleted'] ?? body.toString(),
    );
    expect(bodies.toSorted()).toEqual(['new', 'true']);
  });

  // @rule 2
  it.each<[string, string, Record<string, string>]>([
    ['body', 'other', {}],
    ['type', 'x', { 'content-type': 'text/other' }],
    ['metadata', 'x', { 'circlet-meta-a': 'b' }],
  ])(
    'reusing an Idempotency-Key with another %s gets 422, and the first write remains',
    async (_, body, headers) => {
      const test = testApp();
      await put(test, 'x', { 'idempotency-key': '1', 'content-type': 'text/plain' });
      const response = await put(test, body, {
        'idempotency-key': '1',
        'content-type': 'text/plain',
        ...headers,
      });
      expect(response.status).toBe(422);
      expect(await problemOfResponse(response)).toMatchObject({ code: 'idempotency_mismatch' });
      expect(await (await get(test)).text()).toBe('x');
    },
  );

  it('reusing an Idempotency-Key with another If-Match gets 422', async () => {
    const test = testApp();
    const headers = { 'idempotency-key': '1', 'circlet-context': context(await put(test, 'old')) };
    const conditional = async () => ({ ...headers, 'if-match': etag(await get(test)) });
    expect((await put(test, 'x', await conditional())).status).toBe(204);
    expect((await put(test, 'x', await conditional())).status).toBe(422);
  });

  it.each(['', 'a b', 'x'.repeat(129), 'é'])('the Idempotency-Key %j gets 400', async (key) => {
    const test = testApp();
    const response = await put(test, 'x', { 'idempotency-key': key });
    expect(response.status).toBe(400);
    expect(await problemOfResponse(response)).toMatchObject({
      code: 'invalid_parameter',
      reason: 'idempotency_key',
    });
    expect(test.port.submitted).toHaveLength(0);
  });
});

describe('body encodings', () => {
  it.each<Record<string, string>>([
    { 'content-encoding': 'gzip' },
    { 'content-encoding': 'br' },
    { 'content-encoding': 'identity, gzip' },
    { 'transfer-encoding': 'gzip, chunked' },
  ])('a put with %j gets 415', async (headers) => {
    const test = testApp();
    const response = await put(test, 'x', headers);
    expect(response.status).toBe(415);
    expect(await problemOfResponse(response)).toMatchObject({ code: 'unsupported_media_type' });
    expect(test.port.submitted).toHaveLength(0);
  });

  it('a put with Content-Encoding: identity is accepted', async () => {
    expect((await put(testApp(), 'x', { 'content-encoding': 'Identity' })).status).toBe(204);
  });
});

describe('quorum parameters', () => {
  const queries = [
    'r=0',
    'w=4',
    'pr=-1',
    'pw=NaN',
    'r=2.5',
    'w=1e9',
    'r=2&r=2',
    'r=2&%72=2',
    'rr=2',
    'n=3',
    'N=1',
    'timeout=5',
    'timeout=60001',
    'sloppy=no',
    'explain=2',
  ];
  // @rule 17
  it.each(queries)(
    'the query %s gets 400 on get, put and delete, even where it has no effect',
    async (query) => {
      const test = testApp();
      const path = `${PATH}?${query}`;
      for (const response of [
        await get(test, {}, path),
        await put(test, 'x', {}, path),
        await remove(test, {}, path),
      ]) {
        expect(response.status).toBe(400);
        expect(await problemOfResponse(response)).toMatchObject({ code: 'invalid_parameter' });
      }
      expect(test.port.submitted).toHaveLength(0);
    },
  );

  it('quorum parameters are passed to the state machine', async () => {
    const test = testApp();
    await get(test, {}, `${PATH}?r=3&pr=2&timeout=100&sloppy=false`);
    expect(test.port.submitted[0]?.quorum).toEqual({
      r: 3,
      withoutOwners: 'fail',
      levels: { w: 'quorum' },
      w: 2,
      pr: 2,
      pw: 0,
      sloppy: false,
      timeoutMs: 100,
    });
  });
});

describe('failures', () => {
  const failures: readonly [Failure, number, object][] = [
    [
      { code: 'quorum_unavailable', need: 2, got: 1, from: 'any', outcome: 'none' },
      503,
      { code: 'quorum_unavailable', need: 2, got: 1, from: 'any', outcome: 'none' },
    ],
    [
      { code: 'quorum_unavailable', need: 2, got: 1, from: 'owners', outcome: 'unknown' },
      503,
      { code: 'quorum_unavailable', need: 2, got: 1, from: 'owners', outcome: 'unknown' },
    ],
    [
      { code: 'timeout', need: 2, got: 1, from: 'any', outcome: 'unknown' },
      504,
      { code: 'timeout', need: 2, got: 1, outcome: 'unknown' },
    ],
    [{ code: 'too_many_siblings' }, 409, { code: 'too_many_siblings' }],
    [{ code: 'history_full' }, 409, { code: 'history_full' }],
    [{ code: 'idempotency_mismatch' }, 422, { code: 'idempotency_mismatch' }],
    [{ code: 'precondition_failed', etag: '"a"' }, 412, { code: 'precondition_failed', etag: '"a"' }],
    [
      { code: 'overloaded', outcome: 'none', retryAfterMs: 1_500 },
      429,
      { code: 'overloaded', outcome: 'none' },
    ],
    [
      { code: 'overloaded', outcome: 'unknown', retryAfterMs: 1 },
      503,
      { code: 'overloaded', outcome: 'unknown' },
    ],
    [{ code: 'internal', outcome: 'unknown' }, 500, { code: 'internal', outcome: 'unknown' }],
    [{ code: 'internal', outcome: undefined }, 500, { code: 'internal', outcome: 'unknown' }],
    [{ code: 'stale_replicas' }, 503, { code: 'stale_replicas', outcome: 'unknown' }],
  ];

  it.each(failures)('the write failure %j becomes status %i', async (failure, status, body) => {
    const test = testApp();
    test.port.failures.push(failure);
    const response = await put(test, 'x');
    expect(response.status).toBe(status);
    const problem = await problemOfResponse(response);
    expect(problem).toMatchObject({ ...body, status, type: `urn:circlet:problem:${problem.code}` });
    expect(problem.traceId).toMatch(/^[0-9a-f]{32}$/);
    expect(problem.detail.length).toBeGreaterThan(20);
  });

  it.each([
    [1, '1'],
    [1_500, '2'],
  ])(
    'an overload with a wait of %i ms has Retry-After rounded up to whole seconds',
    async (retryAfterMs, seconds) => {
      const test = testApp();
      test.port.failures.push({ code: 'overloaded', outcome: undefined, retryAfterMs });
      const response = await get(test);
      expect(response.status).toBe(429);
      expect(response.headers.get('retry-after')).toBe(seconds);
    },
  );

  it('the problem of a failed get has no outcome', async () => {
    const test = testApp();
    test.port.failures.push({ code: 'timeout', need: 2, got: 0, from: 'any', outcome: undefined });
    const problem = await problemOfResponse(await get(test));
    expect(problem).toMatchObject({ code: 'timeout', status: 504, need: 2, got: 0 });
    expect(problem).not.toHaveProperty('outcome');
  });

  it('a put with W above the reachable replicas gets 503 and writes nothing', async () => {
    const test = testApp();
    test.port.up = 1;
    const response = await put(test, 'x', {}, `${PATH}?w=all`);
    expect(response.status).toBe(503);
    expect(await problemOfResponse(response)).toMatchObject({
      code: 'quorum_unavailable',
      need: 3,
      got: 1,
      outcome: 'none',
    });
    expect(test.port.keys).toBe(0);
  });

  it('a crash in the coordinator becomes a 500 with an outcome and an alarm, and hides its stack', async () => {
    const test = testApp();
    test.port.submit = () => Promise.reject(new Error('secret detail'));
    const response = await put(test, 'x');
    expect(response.status).toBe(500);
    const text = await response.text();
    expect(JSON.parse(text)).toMatchObject({ code: 'internal', outcome: 'unknown' });
    expect(text).not.toMatch(/secret|Error:|\.ts|at /);
    expect(test.log).toContainEqual(expect.objectContaining({ level: 'alarm', event: 'submit_failed' }));
    expect(await problemOfResponse(await get(test))).not.toHaveProperty('outcome');
  });

  it('a value that fails its checksum causes a 500 and an alarm, and is not returned', async () => {
    const test = testApp();
    await put(test, 'the value');
    test.port.alter(KEY, (state) => ({
      ...state,
      siblings: state.siblings.map((sibling) => ({
        ...sibling,
        body: sibling.body.map((byte, i) => (i === 30 ? byte ^ 1 : byte)),
      })),
    }));
    const response = await get(test);
    expect(response.status).toBe(500);
    const text = await response.text();
    expect(JSON.parse(text)).toMatchObject({ code: 'internal' });
    expect(text).not.toContain('value');
    expect(test.log).toContainEqual(expect.objectContaining({ level: 'alarm', event: 'value_damaged' }));
  });
});

describe('browser safety', () => {
  it("a value's headers forbid type sniffing, script execution and caching without revalidation", async () => {
    const test = testApp();
    await put(test, '<script>', { 'content-type': 'text/html' });
    const read = await get(test);
    expect(read.headers.get('x-content-type-options')).toBe('nosniff');
    expect(read.headers.get('content-security-policy')).toBe('sandbox');
    expect(read.headers.get('cache-control')).toBe('no-cache, no-transform');
  });
});

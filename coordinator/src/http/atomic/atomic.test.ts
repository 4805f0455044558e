import { atomicKeysSchema } from '@circlet/shared/api/atomic.ts';
import { locationSchema } from '@circlet/shared/api/cluster.ts';
import { problemSchema } from '@circlet/shared/api/problems.ts';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { positionHex, positionOf } from '@circlet/shared/ring/position.ts';
import { describe, expect, it } from 'vitest';
import { EPOCH_MS, etag, type TestApp, testApp } from '../../../testing/app.ts';
import { FIRST_REVISION } from '../../../testing/memory-atomic-keys.ts';
import { Principal, type Right } from '../../auth/principal.ts';
import type { AtomicFailure } from '../../core/atomic/contract.ts';
import { RequestMetrics } from '../../telemetry/request-metrics.ts';

const KEY = '/v1/atomic/b/k';
const TOUCH = '/v1/touch/atomic/b/k';
const TAKE = { path: `${KEY}?returnvalue=1` };
const INCREMENT = { op: 'increment', path: [] };
const operations = (...list: unknown[]) => JSON.stringify({ operations: list });
const BODIES: Record<string, string> = { PUT: '1', PATCH: operations(INCREMENT) };

interface Options {
  readonly path?: string;
  readonly headers?: Record<string, string>;
  readonly body?: string;
}

async function send({ app }: TestApp, method: string, options: Options = {}): Promise<Response> {
  const { path = KEY, headers = {}, body = BODIES[method] ?? null } = options;
  return await app.request(path, {
    method,
    headers: { 'content-type': 'application/json', ...headers },
    body,
  });
}

const statusOf = async (test: TestApp, method: string, options?: Options) =>
  (await send(test, method, options)).status;
const textOf = async (test: TestApp) => await (await send(test, 'GET')).text();
const problemOf = async (response: Promise<Response>) => problemSchema.parse(await (await response).json());
const headersOf = ({ headers }: Response) => Object.fromEntries(headers);
const ttl = (text: string, more = {}) => ({ headers: { 'circlet-ttl': text, ...more } });
const touch = (test: TestApp, text: string, more = {}) =>
  send(test, 'POST', { path: TOUCH, ...ttl(text, more) });
const expiryOf = ({ headers }: Response) => [headers.get('circlet-ttl'), headers.get('circlet-expires')];
const after = (seconds: number) => new Date(EPOCH_MS + 1_000 * seconds).toISOString();
const setProperties = (test: TestApp, properties: object) =>
  send(test, 'PUT', { path: '/v1/buckets/b', body: JSON.stringify(properties) });

describe('an atomic key', () => {
  it('is read back with its type, metadata, TTL, tag and every digit of its revision', async () => {
    const test = testApp();
    const headers = { 'content-type': 'text/x', 'circlet-meta-a': 'b', 'circlet-ttl': '60' };
    const put = await send(test, 'PUT', { headers, body: 'value' });
    expect(put.status).toBe(204);
    expect(put.headers.get('circlet-revision')).toBe('9223372036854775809');
    test.clock.ms += 1_500;
    const expected = {
      ...headers,
      'circlet-ttl': '59',
      'circlet-expires': after(60),
      'circlet-revision': `${FIRST_REVISION}`,
      etag: etag(put),
      'last-modified': new Date(EPOCH_MS).toUTCString(),
      'content-security-policy': 'sandbox',
    };
    const [get, head] = [await send(test, 'GET'), await send(test, 'HEAD')];
    expect(headersOf(get)).toMatchObject(expected);
    expect(headersOf(head)).toMatchObject({ ...expected, 'content-length': '5' });
    expect(await get.text()).toBe('value');
    expect(await head.text()).toBe('');
    expect(get.headers.has('circlet-context')).toBe(false);
  });

  it('is separate from the key of the same name under /v1/kv, and has its own location', async () => {
    const test = testApp();
    await send(test, 'PUT', { path: '/v1/atomic/b%C3%A9/k%2F1' });
    expect(await statusOf(test, 'GET', { path: '/v1/kv/b%C3%A9/k%2F1' })).toBe(404);
    const stored = atomicKey(Buffer.from('bé'), Buffer.from('k/1'));
    expect(test.port.atomicSubmitted[0]?.key).toEqual(stored);
    const path = '/v1/cluster/locate/b%C3%A9/k%2F1?atomic=';
    const location = locationSchema.parse(await (await send(test, 'GET', { path: `${path}1` })).json());
    expect(location.position).toBe(positionHex(positionOf(stored)));
    expect(await problemOf(send(test, 'GET', { path: `${path}yes` }))).toMatchObject({ reason: 'atomic' });
  });

  it('is gone after a delete, whose response has a revision and no tag', async () => {
    const test = testApp();
    await send(test, 'PUT');
    const { status, headers } = await send(test, 'DELETE');
    expect(status).toBe(204);
    expect(headers.get('circlet-revision')).toBe(`${FIRST_REVISION + 1n}`);
    expect(headers.get('etag')).toBeNull();
    expect(await problemOf(send(test, 'GET'))).toMatchObject({ code: 'not_found' });
  });

  it.each(['PUT', 'PATCH', 'DELETE'])('is changed by a %s only if the condition holds', async (method) => {
    const test = testApp();
    expect(await statusOf(test, method, { headers: { 'if-match': '*' } })).toBe(412);
    const tag = etag(await send(test, 'PUT', { headers: { 'if-none-match': '*' }, body: '7' }));
    for (const headers of [{ 'if-none-match': '*' }, { 'if-match': '"other"' }, { 'if-match': `W/${tag}` }])
      expect(await problemOf(send(test, method, { headers }))).toMatchObject({ status: 412, etag: tag });
    expect(await textOf(test)).toBe('7');
    expect((await send(test, method, { headers: { 'if-match': `"other", ${tag}` } })).ok).toBe(true);
  });

  it('answers a conditional get with 304 or 412, and with its revision', async () => {
    const test = testApp();
    const tag = etag(await send(test, 'PUT'));
    for (const [headers, status] of [
      [{ 'if-none-match': `W/${tag}` }, 304],
      [{ 'if-none-match': '"other"' }, 200],
      [{ 'if-match': '"other"' }, 412],
      [{ 'if-match': '*' }, 200],
    ] as const) {
      const response = await send(test, 'GET', { headers });
      expect(response.status).toEqual(status);
      expect(etag(response)).toEqual(tag);
      expect(response.headers.get('circlet-revision')).toBe(`${FIRST_REVISION}`);
    }
  });

  it.each(['PUT', 'PATCH'])("gets the bucket's TTL from a %s that sends none", async (method) => {
    const test = testApp();
    await setProperties(test, { ttlSeconds: 30, r: 1, reconcile: 'lww' });
    const ttls = [];
    for (const headers of [{}, { 'circlet-ttl': '5' }, { 'circlet-ttl': '0' }]) {
      await send(test, 'DELETE');
      await send(test, method, { headers });
      ttls.push((await send(test, 'GET')).headers.get('circlet-ttl'));
    }
    expect(ttls).toEqual(['30', '5', null]);
  });

  it("cannot exceed the bucket's valueBytes by a put or a patch", async () => {
    const test = testApp();
    await setProperties(test, { valueBytes: 2 });
    expect(await statusOf(test, 'PUT', { body: '100' })).toBe(413);
    await send(test, 'PUT', { body: '98' });
    expect(await statusOf(test, 'PATCH')).toBe(200);
    expect(await statusOf(test, 'PATCH')).toBe(413);
    expect(await textOf(test)).toBe('99');
  });
});

describe('the expiry of an atomic key', () => {
  it.each([
    ['PUT', 'keep', ['30', null, '5']],
    ['PUT', 'keep, 60', ['60', '60', '5']],
    ['PUT', 'keep, 0', [null, null, '5']],
    ['PATCH', 'keep', ['30', null, '5']],
    ['PATCH', 'keep, 60', ['60', '60', '5']],
  ])(
    'a %s with "%s" leaves a new, a permanent and an expiring key the TTLs %j',
    async (method, text, expected) => {
      const test = testApp();
      await setProperties(test, { ttlSeconds: 30 });
      const ttls = [];
      for (const before of [undefined, '0', '5']) {
        if (before !== undefined) await send(test, 'PUT', ttl(before));
        await send(test, method, ttl(text));
        ttls.push((await send(test, 'GET')).headers.get('circlet-ttl'));
      }
      expect(ttls).toEqual(expected);
    },
  );

  it('an increment and its refusal report the time left, in headers and JSON', async () => {
    const test = testApp();
    const hit = { ...ttl('keep, 60'), body: operations({ ...INCREMENT, max: 2 }) };
    await send(test, 'PATCH', hit);
    test.clock.ms += 10_500;
    for (const expected of [{ counter: 2 }, { code: 'out_of_range' }]) {
      const response = await send(test, 'PATCH', hit);
      expect(expiryOf(response)).toEqual(['50', after(60)]);
      expect(await response.json()).toMatchObject({ ...expected, ttlSeconds: 50, expiresAt: after(60) });
    }
  });

  it('a touch responds with the new expiry and the old tag and revision, and so does a 304 after it', async () => {
    const test = testApp();
    const tag = etag(await send(test, 'PUT', ttl('5')));
    const version = { etag: tag, 'circlet-revision': `${FIRST_REVISION}` };
    const responses = [
      await touch(test, '60'),
      await send(test, 'GET', { headers: { 'if-none-match': tag } }),
    ];
    expect(responses.map(({ status }) => status)).toEqual([204, 304]);
    for (const response of responses)
      expect(headersOf(response)).toMatchObject({
        ...version,
        'circlet-ttl': '60',
        'circlet-expires': after(60),
      });
  });

  it("a touch with 0 removes the expiry, whatever the bucket's TTL", async () => {
    const test = testApp();
    await setProperties(test, { ttlSeconds: 30 });
    await send(test, 'PUT');
    expect([...expiryOf(await touch(test, '0')), ...expiryOf(await send(test, 'GET'))]).toEqual([
      null,
      null,
      null,
      null,
    ]);
  });

  it('a touch is a 404 without a value, even with If-Match, and a 412 for another value', async () => {
    const test = testApp();
    const other = { 'if-match': '"other"' };
    for (const more of [{}, other])
      expect(await problemOf(touch(test, '5', more))).toMatchObject({ status: 404, reason: 'no_value' });
    const tag = etag(await send(test, 'PUT'));
    expect(await problemOf(touch(test, '5', other))).toMatchObject({ status: 412, etag: tag });
    expect((await touch(test, '5', { 'if-match': tag })).status).toBe(204);
  });

  it.each<[Options, string]>([
    [{}, 'ttl'],
    [ttl('keep, 5'), 'ttl'],
    [ttl('5', { 'if-none-match': '*' }), 'if_none_match'],
    [{ ...ttl('5'), path: `${TOUCH}?w=1` }, 'w'],
  ])('a touch with %j is rejected for its %s', async (options, reason) => {
    const test = testApp();
    expect(await problemOf(send(test, 'POST', { path: TOUCH, ...options }))).toMatchObject({
      status: 400,
      reason,
    });
    expect(test.port.atomicSubmitted).toEqual([]);
  });
});

describe('a take of an atomic key', () => {
  it('of simultaneous takes one gets the value with its type and metadata, and the others a 404', async () => {
    const test = testApp();
    const headers = { 'content-type': 'text/x', 'circlet-meta-a': 'b' };
    const put = await send(test, 'PUT', { ...ttl('60', headers), body: 'job' });
    const responses = await Promise.all([1, 2, 3].map(() => send(test, 'DELETE', TAKE)));
    const [taken = put, ...others] = responses.toSorted((a, b) => a.status - b.status);
    expect(taken.status).toBe(200);
    expect(await taken.text()).toBe('job');
    expect(expiryOf(taken)).toEqual([null, null]);
    expect(headersOf(taken)).toMatchObject({ ...headers, etag: etag(put) });
    for (const other of others) expect(await other.json()).toMatchObject({ status: 404, reason: 'no_value' });
    expect(await statusOf(test, 'GET')).toBe(404);
  });

  /** Returns an app in which an increment precedes each of the first `times` deletes. */
  async function contended(times: number, deleteMs = 0) {
    const test = testApp();
    await send(test, 'PUT');
    const run = test.port.atomic.bind(test.port);
    let left = times;
    test.port.atomic = async (request) => {
      if (request.action.kind === 'delete' && left-- > 0) {
        await send(test, 'PATCH');
        test.clock.ms += deleteMs;
      }
      return await run(request);
    };
    return test;
  }

  it('a take returns the value that it deleted, and not one that it read earlier', async () => {
    expect(await (await send(await contended(2), 'DELETE', TAKE)).text()).toBe('3');
  });

  it.each([
    ['ten rounds', 0, '11'],
    ['half its timeout', 600, '2'],
  ])(
    'a take of a value that keeps changing gives up after %s, and deletes nothing',
    async (_, deleteMs, value) => {
      const test = await contended(100, deleteMs);
      const problem = await problemOf(send(test, 'DELETE', { path: `${TAKE.path}&timeout=1000` }));
      expect(problem).toMatchObject({ status: 429, reason: 'contended', outcome: 'none' });
      expect(await textOf(test)).toBe(value);
    },
  );

  it('a take checks If-Match, and refuses an Idempotency-Key', async () => {
    const test = testApp();
    const tag = etag(await send(test, 'PUT'));
    const take = (headers: Record<string, string>) => send(test, 'DELETE', { ...TAKE, headers });
    expect(await problemOf(take({ 'if-match': '"other"' }))).toMatchObject({ status: 412, etag: tag });
    expect(await problemOf(take({ 'idempotency-key': 'w' }))).toMatchObject({
      status: 400,
      reason: 'idempotency_key',
    });
    expect(await (await take({ 'if-match': tag })).text()).toBe('1');
  });

  it('a failed take has an unknown outcome only if its delete was sent', async () => {
    const test = testApp();
    await send(test, 'PUT');
    const timeout = { code: 'timeout', need: 2, got: 1, from: 'owners' } as const;
    test.port.atomicFailures.push({ ...timeout, outcome: undefined });
    expect(await problemOf(send(test, 'DELETE', TAKE))).toMatchObject({ status: 504, outcome: 'none' });
    const run = test.port.atomic.bind(test.port);
    test.port.atomic = (request) => {
      if (request.action.kind === 'delete') test.port.atomicFailures.push({ ...timeout, outcome: 'unknown' });
      return run(request);
    };
    expect(await problemOf(send(test, 'DELETE', TAKE))).toMatchObject({ status: 504, outcome: 'unknown' });
  });
});

describe('a PATCH of an atomic key', () => {
  it('applies its operations, keeps long numbers exact and returns the first counter', async () => {
    const test = testApp();
    const body = ` {"operations": [{"op": "add", "path": ["tags"], "values": ["b", "a"]},
      {"value": {"id": 12345678901234567890}, "op": "set", "path": ["__proto__"]},
      {"op": "increment", "path": ["n"], "by": 5}, {"op": "increment", "path": ["n"]}]}\n`;
    const response = await send(test, 'PATCH', { body });
    expect(response.status).toBe(200);
    expect(await response.json()).toEqual({ counter: 5 });
    expect(etag(response)).toBe(etag(await send(test, 'GET')));
    expect(await textOf(test)).toBe('{"tags":["a","b"],"__proto__":{"id": 12345678901234567890},"n":6}');
    expect(
      await (await send(test, 'PATCH', { body: operations({ op: 'unset', path: ['n'] }) })).json(),
    ).toEqual({});
  });

  it.each([
    [
      { ...INCREMENT, max: 2 },
      'out_of_range',
      'adds 1, but the result must be a safe integer of at most 2 ("max");',
    ],
    [
      { ...INCREMENT, by: -9, min: 0, max: 5 },
      'out_of_range',
      'of at least 0 ("min") and at most 5 ("max");',
    ],
    [{ ...INCREMENT, by: Number.MAX_SAFE_INTEGER }, 'out_of_range', 'within ±(2^53 - 1);'],
    [{ op: 'add', path: [], values: [] }, 'wrong_type', 'does not fit the stored value'],
  ])('names the operation that is refused, and why: %j is %s', async (operation, code, reason) => {
    const test = testApp();
    await send(test, 'PUT');
    const problem = await problemOf(send(test, 'PATCH', { body: operations(INCREMENT, operation) }));
    expect(problem).toMatchObject({
      status: 409,
      code,
      operation: 1,
      detail: expect.stringContaining(reason),
    });
  });

  const path = (depth: number) => Array.from({ length: depth }, () => 'secret');
  const nested = (depth: number): unknown => (depth === 0 ? 1 : [nested(depth - 1)]);

  it('may write eight levels deep', async () => {
    const body = operations(
      { op: 'set', path: [], value: { a: nested(7) } },
      { op: 'increment', path: path(8) },
      { op: 'add', path: [...path(6), 'set'], values: [] },
    );
    expect(await statusOf(testApp(), 'PATCH', { body })).toBe(200);
  });

  it.each<[unknown, string]>([
    ['secret', 'op'],
    [{ op: 'secret', path: [] }, 'op'],
    [{ op: 'increment' }, 'path'],
    [{ op: 'increment', path: [0] }, 'path'],
    [{ op: 'unset', path: [] }, 'path'],
    [{ ...INCREMENT, by: 1.5 }, 'by'],
    [{ ...INCREMENT, by: '1' }, 'by'],
    [{ ...INCREMENT, by: 2 ** 53 }, 'by'],
    [{ ...INCREMENT, max: -(2 ** 53) }, 'max'],
    [{ ...INCREMENT, min: 2, max: 1 }, 'min'],
    [{ ...INCREMENT, secret: 1 }, 'unknown'],
    [{ op: 'add', path: [], values: [1] }, 'values'],
    [{ op: 'set', path: [] }, 'value'],
    [{ op: 'increment', path: path(9) }, 'depth'],
    [{ op: 'add', path: path(8), values: [] }, 'depth'],
    [{ op: 'set', path: path(4), value: nested(5) }, 'depth'],
  ])('rejects the operation %j for its %s, without sending or quoting it', async (operation, reason) => {
    const test = testApp();
    const problem = await problemOf(send(test, 'PATCH', { body: operations(INCREMENT, operation) }));
    expect(problem).toMatchObject({ code: 'invalid_parameter', reason, operation: 1 });
    expect(JSON.stringify([problem, test.log])).not.toContain('secret');
    expect(test.port.atomicSubmitted).toEqual([]);
  });

  it.each<[string, Options, object]>([
    ['broken JSON', { body: '{' }, { reason: 'body' }],
    ['a bare array', { body: '[]' }, { reason: 'operations' }],
    ['no operation', { body: operations() }, { reason: 'operations' }],
    [
      '65 operations',
      { body: operations(...Array.from({ length: 65 }, () => INCREMENT)) },
      { reason: 'operations' },
    ],
    ['deep nesting', { body: '['.repeat(100_000) }, { reason: 'depth' }],
    ['more than 256 KiB', { body: ' '.repeat(256 * 1024 + 1) }, { status: 413 }],
    ['Circlet-Retry and no Idempotency-Key', { headers: { 'circlet-retry': 'true' } }, { reason: 'retry' }],
    [
      'Circlet-Idempotency-TTL and no Idempotency-Key',
      { headers: { 'circlet-idempotency-ttl': '10' } },
      { reason: 'idempotency_ttl' },
    ],
    ...['0', '601', '1.5'].map((text): [string, Options, object] => [
      `a Circlet-Idempotency-TTL of ${text}`,
      { headers: { 'idempotency-key': 'a', 'circlet-idempotency-ttl': text } },
      { reason: 'idempotency_ttl' },
    ]),
    ['metadata', { headers: { 'circlet-meta-a': 'b' } }, { reason: 'meta' }],
    ['a JSON merge patch', { headers: { 'content-type': 'application/merge-patch+json' } }, { status: 415 }],
  ])('rejects a request with %s', async (_, options, expected) => {
    const test = testApp();
    expect(await problemOf(send(test, 'PATCH', options))).toMatchObject(expected);
    expect(test.port.atomicSubmitted).toEqual([]);
  });
});

describe.each(['GET', 'PUT', 'PATCH', 'DELETE'])('a %s of an atomic key', (method) => {
  it('rejects a context, a quorum or a 128-byte bucket by name, and sends nothing', async () => {
    const test = testApp();
    const cases: [Options, string][] = [
      ...['r', 'w', 'pr', 'pw', 'sloppy', 'returnvalue', 'timeout'].map((name): [Options, string] => [
        { path: `${KEY}?${name}=${method === 'DELETE' && name === 'returnvalue' ? 2 : 1}` },
        name,
      ]),
      [{ path: `${KEY}?other=1` }, 'unknown'],
      [{ headers: { 'circlet-context': 'x' } }, 'circlet_context'],
      [{ path: `/v1/atomic/${'b'.repeat(128)}/k` }, 'too_long'],
      [{ path: '/v1/atomic/b%00/k' }, 'nul'],
    ];
    for (const [options, reason] of cases)
      expect(await problemOf(send(test, method, options))).toMatchObject({ status: 400, reason });
    expect(test.port.atomicSubmitted).toEqual([]);
    await send(test, method, { path: `/v1/atomic/${'b'.repeat(127)}/k?timeout=250` });
    expect(test.port.atomicSubmitted).toMatchObject([{ timeoutMs: 250, atMs: EPOCH_MS }]);
  });

  it('is a 503 without a majority, with an outcome if it writes', async () => {
    const test = testApp();
    test.port.up = 1;
    const { status, code, outcome } = await problemOf(send(test, method));
    expect(status).toBe(503);
    expect(code).toBe('quorum_unavailable');
    expect(outcome).toEqual(method === 'GET' ? undefined : 'none');
  });

  it('is timed under its own operation', async () => {
    const metrics = new RequestMetrics();
    const recorded: string[] = [];
    metrics.recordDuration = (operation) => void recorded.push(operation);
    const test = testApp({ metrics });
    await send(test, method);
    await send(test, 'GET', { path: '/v1/atomic/b' });
    expect(recorded).toEqual([`atomic_${method.toLowerCase()}`, 'atomic_list']);
  });
});

describe('retries of an atomic write', () => {
  async function identityOf(method: string, options: Options = {}, test = testApp()) {
    await send(test, method, { ...options, headers: { 'idempotency-key': 'w', ...options.headers } });
    const action = test.port.atomicSubmitted.at(-1)?.action;
    if (action === undefined || action.kind === 'get' || action.identity === undefined)
      throw new Error('no identity');
    return action.identity;
  }

  it("have one identity, also after the bucket's TTL has changed", async () => {
    const test = testApp();
    await setProperties(test, { ttlSeconds: 30 });
    expect(await identityOf('PATCH', { path: `${KEY}?timeout=99` }, test)).toEqual(await identityOf('PATCH'));
  });

  it('differ in their fingerprint if the body, metadata, TTL or condition differs', async () => {
    const variants: Options[] = [
      {},
      { body: '2' },
      { headers: { 'circlet-meta-a': 'b' } },
      { headers: { 'circlet-ttl': '0' } },
      ttl('keep'),
      ttl('keep, 0'),
      { headers: { 'if-none-match': '*' } },
      { headers: { 'if-match': '*' } },
      { headers: { 'if-match': '"a"' } },
    ];
    const identities = await Promise.all(variants.map((options) => identityOf('PUT', options)));
    expect(new Set(identities.map(({ writer }) => writer)).size).toBe(1);
    expect(new Set(identities.map(({ fingerprint }) => fingerprint)).size).toBe(variants.length);
  });

  it('belong to one principal, and to one method unless they are numbered', async () => {
    const { writer } = await identityOf('PUT');
    expect((await identityOf('PUT', {}, appWith('write'))).writer).not.toBe(writer);
    expect((await identityOf('DELETE')).writer).not.toBe(writer);
    const headers = { 'circlet-sequence': '7' };
    const [put, patch] = [await identityOf('PUT', { headers }), await identityOf('PATCH', { headers })];
    expect(patch).toMatchObject({ writer: put.writer, sequence: 7 });
  });

  it.each<[AtomicFailure, number, string]>([
    [{ code: 'history_full' }, 409, 'ten minutes'],
    [{ code: 'idempotency_mismatch' }, 422, 'or condition'],
    [{ code: 'overloaded', outcome: 'unknown', retryAfterMs: 1 }, 503, 'same Idempotency-Key'],
  ])('are told what to do after %j', async (failure, status, advice) => {
    const test = testApp();
    test.port.atomicFailures.push(failure);
    const problem = await problemOf(send(test, 'PATCH'));
    expect(problem).toMatchObject({ status, detail: expect.stringContaining(advice) });
  });
});

function appWith(...may: Right[]): TestApp {
  const principal = new Principal('p', [{ buckets: ['b'], may }]);
  return testApp({ authenticator: { authenticate: () => Promise.resolve(principal) } });
}

it.each<[string, Options, Right[]]>([
  ['GET', {}, ['read']],
  ['HEAD', {}, ['read']],
  ['PUT', {}, ['write']],
  ['DELETE', {}, ['write']],
  ['PATCH', {}, ['read', 'write']],
  ['PUT', { headers: { 'if-none-match': '*' } }, ['read', 'write']],
  ['DELETE', { headers: { 'if-match': '*' } }, ['read', 'write']],
  ['DELETE', TAKE, ['read', 'write']],
  ['POST', { path: TOUCH, ...ttl('5') }, ['read', 'write']],
  ['GET', { path: `${KEY}?explain=1` }, ['read', 'admin']],
  ['PUT', { path: `${KEY}?explain=1` }, ['write', 'admin']],
  ['GET', { path: '/v1/atomic/b' }, ['list']],
  ['GET', { path: '/v1/atomic/b?values=1' }, ['list', 'read']],
  ['GET', { path: '/v1/atomic/b?values=meta' }, ['list', 'read']],
])('an atomic %s with %j needs exactly the rights %j', async (method, options, rights) => {
  expect([200, 204, 404, 412]).toContain(await statusOf(appWith(...rights), method, options));
  for (const missing of rights) {
    const test = appWith(
      ...(['read', 'write', 'list', 'admin'] as const).filter((right) => right !== missing),
    );
    expect(await statusOf(test, method, options)).toBe(403);
    expect(test.port.atomicSubmitted).toEqual([]);
  }
});

it('a delete says whether the atomic key existed, but only to a client that may read', async () => {
  const answers = [];
  for (const test of [appWith('write', 'read'), appWith('write')]) {
    await send(test, 'PUT');
    for (let i = 0; i < 2; i++) answers.push((await send(test, 'DELETE')).headers.get('circlet-existed'));
  }
  expect(answers).toEqual(['true', 'false', null, null]);
});

it('the replica calls behind a failed atomic write are shown only to an admin of the bucket', async () => {
  const explanations = [];
  for (const test of [appWith('write'), appWith('write', 'admin')]) {
    test.port.up = 1;
    explanations.push((await problemOf(send(test, 'PUT'))).explain?.operations);
  }
  expect(explanations).toEqual([undefined, []]);
});

it('a listed origin may PATCH an atomic key and read its revision', async () => {
  const origin = 'https://app.example.org';
  const test = testApp({ corsOrigins: [origin] });
  const preflight = await send(test, 'OPTIONS', {
    headers: { origin, 'access-control-request-method': 'PATCH' },
  });
  expect(preflight.headers.get('access-control-allow-methods')).toBe('GET,HEAD,PUT,PATCH,DELETE');
  const { headers } = await send(test, 'PATCH', { headers: { origin } });
  expect(headers.get('access-control-expose-headers')).toBe('*');
});

describe('a listing of atomic keys', () => {
  const list = async (test: TestApp, query: string) =>
    atomicKeysSchema.parse(await (await send(test, 'GET', { path: `/v1/atomic/b?${query}` })).json());

  it('pages through the live atomic keys of one bucket, and asks a majority', async () => {
    const test = testApp();
    for (const key of ['atomic/b/a2', 'atomic/b/a1', 'atomic/b/a3', 'atomic/b/z', 'atomic/bb/a', 'kv/b/a0'])
      await send(test, 'PUT', { path: `/v1/${key}` });
    await send(test, 'DELETE', { path: '/v1/atomic/b/a2' });
    const first = await list(test, 'prefix=a&limit=1');
    expect(first).toMatchObject({ bucket: 'b', keys: ['a1'], complete: true });
    expect(await list(test, `prefix=a&cursor=${first.cursor}`)).toMatchObject({ keys: ['a3'], cursor: null });
    expect(test.port.listed.map(({ r }) => r)).toEqual([2, 2]);
    expect(await (await send(test, 'GET', { path: '/v1/kv/b' })).json()).toMatchObject({ keys: ['a0'] });
  });

  it('has all that is needed to restore a value', async () => {
    const test = testApp();
    const put = await send(test, 'PUT', { headers: { 'circlet-meta-a': 'b', 'circlet-ttl': '60' } });
    test.clock.ms += 10_000;
    expect((await list(test, 'values=1')).objects).toEqual([
      {
        key: 'k',
        status: 200,
        etag: etag(put),
        revision: `${FIRST_REVISION}`,
        contentType: 'application/json',
        lastModified: new Date(EPOCH_MS).toISOString(),
        meta: { a: 'b' },
        ttlSeconds: 50,
        expiresAt: after(60),
        valueBase64: 'MQ==',
      },
    ]);
  });

  it('fails if a value cannot be read', async () => {
    const test = testApp();
    await send(test, 'PUT');
    test.port.up = 1;
    const response = await send(test, 'GET', { path: '/v1/atomic/b?values=1' });
    expect(await response.json()).toMatchObject({ status: 503, code: 'incomplete_listing' });
  });

  it.each([
    ['/v1/atomic/b?r=one', 'r'],
    [`/v1/atomic/${'b'.repeat(128)}`, 'too_long'],
  ])('rejects %s', async (path, reason) => {
    expect(await problemOf(send(testApp(), 'GET', { path }))).toMatchObject({ status: 400, reason });
  });
});

describe('a revision in If-Match', () => {
  it.each([
    ['PUT', KEY, 204],
    ['PATCH', KEY, 200],
    ['DELETE', KEY, 204],
    ['DELETE', TAKE.path, 200],
    ['POST', TOUCH, 204],
  ])('guards %s %s by every digit', async (method, path, status) => {
    const test = testApp();
    await send(test, 'PUT');
    const at = (revision: bigint) => {
      const headers = { 'if-match': `revision=${revision}` };
      return { path, ...(path === TOUCH ? ttl('60', headers) : { headers }) };
    };
    expect(await statusOf(test, method, at(FIRST_REVISION + 1n))).toBe(412);
    expect(await statusOf(test, method, at(FIRST_REVISION))).toBe(status);
  });

  it('is explained to a writer that sends a bare number', async () => {
    const response = send(testApp(), 'PUT', { path: KEY, headers: { 'if-match': '12' } });
    expect(await problemOf(response)).toMatchObject({
      status: 400,
      detail: expect.stringContaining('revision=N'),
    });
  });

  it.each([
    ...['', '0', '-1', '1.5', '1, "a"', `${2n ** 64n}`].map((text) => ['PUT', KEY, text]),
    ['GET', KEY, '1'],
    ['PUT', '/v1/kv/b/k', '1'],
  ])('is refused in %s %s as "%s"', async (method, path, text) => {
    const response = send(testApp(), method, { path, headers: { 'if-match': `revision=${text}` } });
    expect(await problemOf(response)).toMatchObject({ status: 400, reason: 'if_match' });
  });
});

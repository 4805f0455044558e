import { batchAnswerSchema } from '@circlet/shared/api/objects.ts';
import { expect, it } from 'vitest';
import { type TestApp, testApp } from '../../../testing/app.ts';
import { Principal, type Right } from '../../auth/principal.ts';

const KEY = '/v1/atomic/b/k';
const JSON_TYPE = { 'content-type': 'application/json' };
const NAME = { bucket: 'b', key: 'k', atomic: true };
const GET = { op: 'get', ...NAME };
const PUT = { op: 'put', ...NAME, valueBase64: btoa('1'), contentType: 'application/json' };
const DELETE = { op: 'delete', ...NAME };
const TOUCH = { op: 'touch', ...NAME, ttlSeconds: 9 };

async function batch({ app }: TestApp, operations: readonly object[], headers = {}) {
  const response = await app.request('/v1/batch', {
    method: 'POST',
    headers: { ...JSON_TYPE, ...headers },
    body: JSON.stringify({ operations }),
  });
  return batchAnswerSchema.parse(await response.json()).results;
}

/** The bucket has a default TTL. */
async function appWithKey(hasValue: boolean): Promise<TestApp> {
  const test = testApp();
  await test.app.request('/v1/buckets/b', { method: 'PUT', headers: JSON_TYPE, body: '{"ttlSeconds":60}' });
  if (hasValue)
    await test.app.request(KEY, { method: 'PUT', headers: { 'circlet-meta-by': 'ada' }, body: '0' });
  test.clock.ms += 1_500;
  return test;
}

const NUMBERED = { 'idempotency-key': 'w', 'circlet-sequence': '3' };
const PAIRS: [object, string, Record<string, string>][] = [
  [GET, 'GET', {}],
  [PUT, 'PUT', {}],
  [{ ...PUT, ttlSeconds: 0, meta: { a: 'b' } }, 'PUT', { 'circlet-ttl': '0', 'circlet-meta-a': 'b' }],
  [{ ...PUT, keepTtl: true }, 'PUT', { 'circlet-ttl': 'keep' }],
  [{ ...PUT, ifNoneMatch: '*' }, 'PUT', { 'if-none-match': '*' }],
  [{ ...PUT, ifMatch: '"other"' }, 'PUT', { 'if-match': '"other"' }],
  [
    { ...PUT, ifMatch: '*', ttlSeconds: 9, idempotencyKey: 'w', sequence: 3 },
    'PUT',
    { 'if-match': '*', 'circlet-ttl': '9', 'circlet-retry': 'true', ...NUMBERED },
  ],
  [DELETE, 'DELETE', {}],
  [{ ...DELETE, ifMatch: '"other"' }, 'DELETE', { 'if-match': '"other"' }],
  [{ ...DELETE, idempotencyKey: 'w', sequence: 3 }, 'DELETE', NUMBERED],
  [TOUCH, 'POST', { 'circlet-ttl': '9' }],
];

it.each(PAIRS)(
  '%j asks the core and responds as a request of its own does',
  async (operation, method, headers) => {
    for (const hasValue of [true, false]) {
      const [alone, batched] = [await appWithKey(hasValue), await appWithKey(hasValue)];
      const response = await alone.app.request(method === 'POST' ? '/v1/touch/atomic/b/k' : KEY, {
        method,
        headers: { ...JSON_TYPE, ...headers },
        body: method === 'PUT' ? '1' : null,
      });
      const [result] = await batch(batched, [operation], {
        'circlet-retry': headers['circlet-retry'] ?? 'false',
      });
      expect(batched.port.atomicSubmitted).toEqual(alone.port.atomicSubmitted);
      const header = (name: string) => response.headers.get(`circlet-${name}`) ?? undefined;
      const text = await response.text();
      expect(result).toEqual({
        status: response.status,
        etag: header('etag'),
        revision: header('revision'),
        ttlSeconds: header('ttl') && Number(header('ttl')),
        expiresAt: header('expires'),
        existed: header('existed') && header('existed') === 'true',
        ...(response.status >= 400 && { problem: { ...JSON.parse(text), traceId: expect.any(String) } }),
        ...(response.status === 200 && {
          valueBase64: btoa(text),
          contentType: response.headers.get('content-type'),
          meta: { by: 'ada' },
          lastModified: new Date(response.headers.get('last-modified')!).toISOString(),
        }),
      });
    }
  },
);

it('an atomic key and the ordinary key of its name stay apart, and the operations of each run in order', async () => {
  const ordinary = { atomic: false };
  const results = await batch(testApp(), [
    PUT,
    { ...GET, ...ordinary },
    GET,
    { ...PUT, ...ordinary },
    DELETE,
    GET,
  ]);
  expect(results.map(({ status }) => status)).toEqual([204, 404, 200, 204, 204, 404]);
});

it('a get that times out is no missing key, and the others go on', async () => {
  const test = await appWithKey(true);
  test.port.atomicFailures.push({ code: 'timeout', need: 2, got: 1, from: 'owners', outcome: undefined });
  expect((await batch(test, [GET, GET])).map(({ status }) => status)).toEqual([504, 200]);
});

it('a refusal with a receipt is final', async () => {
  const test = testApp();
  const failure = { code: 'precondition_failed', etag: undefined } as const;
  test.port.atomic = async () => ({ kind: 'atomic', result: { kind: 'failed', failure, isFinal: true } });
  expect(await batch(test, [{ ...PUT, ifMatch: '*' }])).toMatchObject([{ status: 412, final: true }]);
});

it('gets beyond 16 MiB of values fail one by one', async () => {
  const test = testApp();
  await test.app.request(KEY, { method: 'PUT', body: new Uint8Array(512 * 1024) });
  const results = await batch(
    test,
    Array.from({ length: 35 }, () => GET),
  );
  expect(results.map(({ problem }) => problem?.reason).slice(32)).toEqual([undefined, 'answer', 'answer']);
});

it.each<[object, string]>([
  [{ ...PUT, atomic: false, ifMatch: '*' }, 'operation'],
  [{ ...PUT, atomic: undefined, ifNoneMatch: '*' }, 'operation'],
  [{ ...GET, atomic: 'true' }, 'operation'],
  [{ ...PUT, ifMatch: '*', ifNoneMatch: '*' }, 'atomic'],
  [{ ...PUT, ifMatch: '' }, 'atomic'],
  [{ ...DELETE, ifNoneMatch: '*' }, 'atomic'],
  [{ ...DELETE, atomic: false, ifMatch: '*' }, 'operation'],
  [{ ...DELETE, context: 'x' }, 'atomic'],
  [{ ...GET, bucket: 'b'.repeat(128) }, 'too_long'],
])('%j is refused with the reason %s', async (operation, reason) => {
  const test = testApp();
  expect(await batch(test, [operation])).toMatchObject([{ status: 400, problem: { reason } }]);
  expect(test.port.atomicSubmitted).toEqual([]);
});

it("a put obeys its bucket's limit for values", async () => {
  const test = testApp();
  await test.app.request('/v1/buckets/b', { method: 'PUT', headers: JSON_TYPE, body: '{"valueBytes":1}' });
  const results = await batch(test, [PUT, { ...PUT, valueBase64: btoa('12') }]);
  expect(results.map(({ status }) => status)).toEqual([204, 413]);
});

function appWith(may: Right[]): TestApp {
  const principal = new Principal('p', [{ buckets: ['b'], may }]);
  return testApp({ authenticator: { authenticate: () => Promise.resolve(principal) } });
}

it.each<[object, Right[]]>([
  [GET, ['read']],
  [PUT, ['write']],
  [DELETE, ['write']],
  [{ ...PUT, ifMatch: '*' }, ['read', 'write']],
  [{ ...DELETE, ifMatch: '*' }, ['read', 'write']],
  [{ ...PUT, ifNoneMatch: '*' }, ['read', 'write']],
  [TOUCH, ['read', 'write']],
])('%j needs exactly the rights %j', async (operation, rights) => {
  const [allowed] = await batch(appWith(rights), [operation]);
  expect([204, 404, 412]).toContain(allowed?.status);
  expect(allowed?.existed).toBeUndefined();
  for (const missing of rights) {
    const others = (['read', 'write', 'list'] as const).filter((right) => right !== missing);
    expect(await batch(appWith(others), [operation])).toMatchObject([{ status: 403 }]);
  }
});

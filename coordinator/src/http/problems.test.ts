import { describe, expect, it, vi } from 'vitest';
import { patchSchema } from '@circlet/shared/api/atomic.ts';
import { operationSchema } from '@circlet/shared/api/objects.ts';
import { AdminTest } from '../../testing/admin-app.ts';
import { problemOfResponse, testApp } from '../../testing/app.ts';
import { Refused } from '../service/problems.ts';
import { ADMIN_ROUTES, ROUTES } from './routes.ts';

const json = (method: string, body: unknown) => ({
  method,
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(body),
});
const pathOf = (pattern: string) => pattern.replaceAll(/\{\w+\}/g, 'x');

describe('the outcome of a failed request', () => {
  it.each(['unauthorized', 'overloaded', 'issuer_unavailable'] as const)(
    'a refusal as %s has the outcome none on every route that writes, and no outcome on the others',
    async (code) => {
      const authenticate = () => Promise.reject(new Refused({ code, detail: '' }));
      const { app } = testApp({ authenticator: { authenticate } });
      for (const { method, path } of ROUTES.filter(
        (route) => route.method !== 'HEAD' && !('isOpen' in route),
      )) {
        const { outcome } = await problemOfResponse(await app.request(pathOf(path), { method }));
        const isRead = method === 'GET' || path === '/v1/snapshot';
        expect(outcome, `${method} ${path}`).toBe(isRead ? undefined : 'none');
      }
    },
  );

  it('an invalid request to an admin route that writes has the outcome none', async () => {
    for (const route of ADMIN_ROUTES.filter(({ method }) => method === 'POST')) {
      const problem = await problemOfResponse(await new AdminTest().send('POST', pathOf(route.path), {}));
      expect(problem.status).toBe(400);
      expect(problem.outcome).toEqual('isPreview' in route ? undefined : 'none');
    }
  });

  it('a change of bucket properties has the outcome none if the read before it fails', async () => {
    const { app, port } = testApp();
    port.up = 1;
    const problem = await problemOfResponse(await app.request('/v1/buckets/b', json('PUT', { r: 1 })));
    expect(problem).toMatchObject({ status: 503, outcome: 'none' });
  });

  it('each failed write of a batch has an outcome, and a failed get has none', async () => {
    const { app, port } = testApp();
    port.failures.push({ code: 'too_many_siblings' });
    const key = { bucket: 'b', key: 'k' };
    const operations = [
      { op: 'delete', ...key },
      { op: 'put', ...key },
      7,
      { op: 'get', ...key },
      { op: 'get' },
    ];
    const response = await app.request('/v1/batch', json('POST', { operations }));
    const { results } = (await response.json()) as { results: { problem: { outcome?: string } }[] };
    expect(results.map(({ problem }) => problem.outcome)).toEqual([
      'none',
      'none',
      'none',
      undefined,
      undefined,
    ]);
  });
});

describe('bodies with very many faults', () => {
  const zeros = Array.from({ length: 130_000 }, () => 0);

  it.each([
    ['values', [{ op: 'add', path: [], values: zeros }]],
    ['path', [{ op: 'unset', path: zeros }]],
    ['operations', zeros],
  ])(
    'a PATCH with 130,000 faults in "%s" gets 400, and few of them are examined',
    async (reason, operations) => {
      using parse = vi.spyOn(patchSchema, 'safeParse');
      const response = await testApp().app.request('/v1/atomic/b/k', json('PATCH', { operations }));
      expect(await problemOfResponse(response)).toMatchObject({ status: 400, reason });
      expect(parse.mock.results[0]?.value.error.issues.length).toBeLessThan(100);
    },
  );

  it('a put in a batch fails alone on the first of 50,000 metadata values that are not strings', async () => {
    using parse = vi.spyOn(operationSchema, 'safeParse');
    const put = { op: 'put', bucket: 'b', key: 'k', valueBase64: '' };
    const operations = [{ ...put, meta: Object.fromEntries(zeros.slice(0, 50_000).entries()) }, put];
    const response = await testApp().app.request('/v1/batch', json('POST', { operations }));
    expect(await response.json()).toMatchObject({ results: [{ status: 400 }, { status: 204 }] });
    expect(parse.mock.results[0]?.value.error.issues).toHaveLength(1);
  });

  it('a batch with more items than any valid one is refused whole, and the fullest valid one is not', async () => {
    const { app } = testApp();
    const refused = await app.request('/v1/batch', json('POST', { operations: [zeros] }));
    expect(await problemOfResponse(refused)).toMatchObject({ status: 400, reason: 'operations' });
    const meta = Object.fromEntries(Array.from({ length: 256 }, (_, i) => [i, '']));
    const operations = zeros
      .slice(0, 256)
      .map((_, i) => ({ op: 'put', bucket: 'b', key: `${i}`, valueBase64: '', meta }));
    expect((await app.request('/v1/batch', json('POST', { operations }))).status).toBe(200);
  });

  it('a change with 30,000 invalid names is refused before they are examined', async () => {
    const response = await new AdminTest().send('POST', '/v1/changes', {
      verb: 'join',
      names: zeros.slice(0, 30_000),
    });
    expect(await problemOfResponse(response)).toMatchObject({ status: 400, reason: 'body' });
  });
});

describe('what a problem tells the client', () => {
  it.each(['kv', 'atomic'])(
    'history_full of a key under /v1/%s has Retry-After, and advises nothing that the request does already',
    async (space) => {
      const { app, port } = testApp();
      const detailFor = async (headers: Record<string, string>) => {
        port.failures.push({ code: 'history_full' });
        port.atomicFailures.push({ code: 'history_full', retryAfterMs: 1_001 });
        const response = await app.request(`/v1/${space}/b/k`, { method: 'PUT', body: 'v', headers });
        expect(response.headers.get('retry-after')).toBe(space === 'kv' ? '3600' : '2');
        return (await problemOfResponse(response)).detail;
      };
      expect(await detailFor({ 'idempotency-key': 'w' })).toContain('add Circlet-Sequence');
      expect(await detailFor({ 'idempotency-key': 'w', 'circlet-sequence': '1' })).not.toContain(
        'add Circlet-Sequence',
      );
      expect(await detailFor({})).not.toMatch(/send no Idempotency-Key|Circlet-Sequence/);
    },
  );

  it('a PATCH of another media type is told which one is accepted', async () => {
    const init = { method: 'PATCH', body: '{}', headers: { 'content-type': 'application/merge-patch+json' } };
    const { status, headers } = await testApp().app.request('/v1/atomic/b/k', init);
    expect(status).toBe(415);
    expect(headers.get('accept-patch')).toBe('application/json');
  });

  it('a prefix of 1,025 bytes is refused as too long', async () => {
    const response = await testApp().app.request(`/v1/kv/b?prefix=${'x'.repeat(1_025)}`);
    expect((await problemOfResponse(response)).detail).toContain('longer than 1024 bytes');
  });

  it('the 404 of an atomic key without a value has the reason no_value', async () => {
    const response = await testApp().app.request('/v1/atomic/b/k');
    expect(await problemOfResponse(response)).toMatchObject({ code: 'not_found', reason: 'no_value' });
  });
});

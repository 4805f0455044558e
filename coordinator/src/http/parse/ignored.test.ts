import { expect, it } from 'vitest';
import { AdminTest } from '../../../testing/admin-app.ts';
import { testApp } from '../../../testing/app.ts';
import { OPERATION_DOCS } from '../openapi/openapi-operations.ts';
import { type ApiRoute, ROUTES } from '../routes.ts';

const WRITES = ROUTES.filter(
  (route) => route.method !== 'GET' && route.method !== 'HEAD' && !('isPreview' in route),
);

async function send(line: string, headers: Record<string, string> = {}, body: string | null = null) {
  const { app, port } = testApp();
  const [method = '', path = ''] = line.split(' ');
  const response = await app.request(path, { method, headers, body });
  const problem = response.status >= 400 ? JSON.parse(await response.text()) : {};
  return {
    ...problem,
    status: response.status,
    sent: port.submitted.length + port.atomicSubmitted.length + port.keys,
  };
}

const lineOf = ({ method, path }: ApiRoute) =>
  `${method} ${path.replace('{bucket}', 'b').replace('{key}', 'k')}`;

it.each(WRITES)('$id refuses the headers of a response, and does not repeat their names', async (route) => {
  for (const name of ['Circlet-Expires', 'Circlet-Revision']) {
    const refusal = await send(lineOf(route), { [name]: '1' });
    expect(refusal).toMatchObject({ status: 400, reason: 'unknown_header', outcome: 'none', sent: 0 });
    expect(refusal.detail).not.toContain(name);
  }
});

it.each(WRITES)('$id takes each header that its description names', async (route) => {
  for (const name of OPERATION_DOCS[route.id].requestHeaders ?? [])
    expect((await send(`${lineOf(route)}?unknown=1`, { [name]: '1' })).reason, name).not.toMatch(/header/);
});

it.each([
  ['POST /v1/batch', 'Circlet-TTL'],
  ['POST /v1/batch', 'Idempotency-Key'],
  ['POST /v1/batch', 'If-None-Match'],
  ['POST /v1/transaction', 'Circlet-Meta-By'],
  ['POST /v1/touch/kv/b/k', 'If-Match'],
  ['POST /v1/locks/b/k', 'If-None-Match'],
  ['DELETE /v1/kv/b/k', 'Circlet-TTL'],
  ['PUT /v1/kv/b/k', 'Circlet-Lock-Value'],
  ['PUT /v1/buckets/b', 'Circlet-TTL'],
])('%s refuses %s, which it would ignore, unless that is empty', async (line, name) => {
  expect(await send(line, { [name]: '60' }, '{}')).toMatchObject({ status: 400, reason: 'header', sent: 0 });
  expect((await send(`${line}?unknown=1`, { [name]: '' }, '{}')).reason).not.toBe('header');
});

it('a delete refuses a body, in which its sender may have put a context or a condition', async () => {
  expect(await send('DELETE /v1/kv/b/k', {}, '{"context": "c"}')).toMatchObject({ reason: 'body', sent: 0 });
  const chunked = { 'transfer-encoding': 'chunked', 'content-length': '0' };
  expect(await send('DELETE /v1/kv/b/k', chunked, '{"context": "c"}')).toMatchObject({
    reason: 'body',
    sent: 0,
  });
  expect((await send('DELETE /v1/kv/b/k', {}, '{}')).status).toBe(204);
});

it('a touch refuses returnvalue', async () => {
  const refusal = await send('POST /v1/touch/kv/b/k?returnvalue=1', { 'Circlet-TTL': '60' });
  expect(refusal).toMatchObject({ reason: 'returnvalue', sent: 0 });
});

it('a change of a bucket or of the cluster refuses any query but form', async () => {
  expect(await send('PUT /v1/buckets/b?ttlSeconds=60', {}, '{}')).toMatchObject({
    status: 400,
    reason: 'unknown',
  });
  expect((await send('PUT /v1/buckets/b?form=1', {}, '{}')).status).toBe(200);
  const admin = new AdminTest();
  expect((await admin.app.request('/v1/changes?dryRun=1', { method: 'DELETE' })).status).toBe(400);
  expect(admin.changeRequests).toEqual([]);
});

import { batchAnswerSchema, keysSchema, siblingsSchema } from '@circlet/shared/api/objects.ts';
import { describe, expect, it } from 'vitest';
import type { Reconcile } from '../../service/buckets/reconcile.ts';
import { testApp } from '../../../testing/app.ts';
import { readMultipart } from '../../../testing/multipart.ts';

const KEY = '/v1/kv/b/k';
const json = (method: string, body: unknown) => ({
  method,
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(body),
});

/** A key with two values, in a bucket with this `reconcile` property. */
async function twoValues(reconcile: string, module?: Reconcile) {
  const { app } = testApp({ reconcilers: { names: ['cart'], get: () => module } });
  await app.request('/v1/buckets/b', json('PUT', { reconcile }));
  for (const body of ['red', 'blue']) await app.request(KEY, { method: 'PUT', body });
  return app;
}

describe.each<[string, string, Reconcile | undefined, string, string]>([
  ['keeps siblings', 'siblings', undefined, 'concurrent_writes', 'reconcile=lww'],
  ['names a reconciler that is not loaded', 'cart', undefined, 'reconciler_missing', '--reconcilers'],
  ['has a reconciler that throws', 'cart', () => 'threw', 'reconciler_failed', 'it threw'],
  ['has a reconciler that hangs', 'cart', () => 'timed_out', 'reconciler_failed', 'took too long'],
])('a 300 from a bucket that %s', (_, reconcile, module, reason, hint) => {
  it('a 300 gives the same reason and advice in its header, in JSON, in a batch and in a listing', async () => {
    const app = await twoValues(reconcile, module);
    const single = await app.request(KEY, { headers: { accept: 'application/json' } });
    const { conflict } = siblingsSchema.parse(await single.json());
    expect(conflict.reason).toBe(reason);
    expect(conflict.detail).toContain(hint);
    expect(conflict.detail).toContain('Circlet-Context');
    expect(single.headers.get('circlet-conflict')).toBe(`${reason}: ${conflict.detail}`);

    const operations = [{ op: 'get', bucket: 'b', key: 'k' }];
    const batch = await app.request('/v1/batch', json('POST', { operations }));
    expect(batchAnswerSchema.parse(await batch.json()).results).toMatchObject([{ status: 300, conflict }]);
    const page = await app.request('/v1/kv/b?values=1');
    expect(keysSchema.parse(await page.json()).objects).toMatchObject([{ status: 300, conflict }]);
  });

  it('a multipart 300 has the advice in its first part, and no preamble', async () => {
    const response = await (await twoValues(reconcile, module)).request(KEY);
    const parts = readMultipart(response.headers.get('content-type') ?? '', await response.bytes());
    const [first, second] = parts.map(({ headers }) => headers['content-description']);
    expect(first).toMatch(/^2 concurrent values\. /);
    expect(first).toContain(hint);
    expect(second).toBeUndefined();
  });
});

it('a response with one value has no Circlet-Conflict', async () => {
  const { status, headers } = await (await twoValues('lww')).request(KEY);
  expect(status).toBe(200);
  expect(headers.get('circlet-conflict')).toBeNull();
});

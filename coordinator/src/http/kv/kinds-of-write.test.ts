import { describe, expect, it } from 'vitest';
import { context, testApp } from '../../../testing/app.ts';

const KEEP = { 'circlet-ttl': 'keep' };
const KEYED = { 'idempotency-key': '1' };
const EXISTS = { 'if-match': '*' };

describe.each(['siblings', 'lww'])('in a bucket with %s', (reconcile) => {
  async function bucket() {
    const { app, port } = testApp();
    await app.request('/v1/buckets/b', { method: 'PUT', body: JSON.stringify({ reconcile }) });
    const put = async (query: string, headers: Record<string, string>) =>
      await app.request(`/v1/kv/b/k?${query}`, { method: 'PUT', body: 'v', headers });
    return { port, put };
  }

  it.each([
    ['', KEEP],
    ['', { ...KEEP, ...KEYED }],
    ['', { ...KEEP, ...EXISTS, 'circlet-context': 'of the value' }],
    ['r=1', { ...KEEP, ...EXISTS, 'circlet-context': 'of the value' }],
    ['replace=1', KEEP],
    ['replace=1', { ...KEEP, ...KEYED, 'circlet-retry': 'true' }],
  ])('a put with "%s" and %o reads its key once', async (query, headers) => {
    const { port, put } = await bucket();
    const token = context(await put('', { 'circlet-ttl': '60' }));
    port.actions.length = 0;
    const response = await put(query, {
      ...headers,
      ...('circlet-context' in headers && { 'circlet-context': token }),
    });
    expect(response.status).toBe(204);
    expect(port.actions.map(({ kind }) => kind)).toEqual(['read', 'write']);
  });

  it('a put that keeps no expiry has the id of one that names the TTL 0, as in earlier releases', async () => {
    const { put } = await bucket();
    await put('', {});
    await put('', { ...KEYED, 'circlet-ttl': 'keep, 0' });
    expect((await put('', { ...KEEP, ...KEYED })).headers.get('circlet-replayed')).toBe('true');
  });

  // @rule 2
  it.each(['', 'replace=1'])(
    'a put with "%s" that keeps the TTL can be retried after it has created the key',
    async (query) => {
      const { put } = await bucket();
      for (const _ of ['first', 'retry']) expect((await put(query, { ...KEEP, ...KEYED })).status).toBe(204);
    },
  );
});

// @rule 43
it('the retry of a replace looks for its first attempt on all owners', async () => {
  const { app, port } = testApp();
  const headers = { ...KEYED, 'circlet-retry': 'true' };
  await app.request('/v1/kv/b/k?replace=1', { method: 'PUT', body: 'v', headers });
  expect(port.actions).toMatchObject([{ kind: 'read', quorum: { r: 3 } }, { kind: 'write' }]);
});

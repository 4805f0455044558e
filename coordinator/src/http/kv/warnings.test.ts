import { expect, it } from 'vitest';
import { testApp } from '../../../testing/app.ts';
import { ANONYMOUS, Principal } from '../../auth/principal.ts';
import { keyOfText } from '../parse/key-path.ts';
import { siblingWarning } from './warnings.ts';

it('a sibling is reported only to a caller that may read, and only if its bucket keeps siblings', () => {
  const result = { kind: 'done', token: undefined, etag: undefined, hasSibling: true } as const;
  const warning = (principal: Principal, reconcile?: 'lww') =>
    siblingWarning(result, { reconcile }, principal, keyOfText('b', 'k'));
  expect(warning(ANONYMOUS)).toMatch(/^sibling: /);
  expect(warning(ANONYMOUS, 'lww')).toBeUndefined();
  expect(warning(new Principal('writer', [{ buckets: ['b'], may: ['write'] }]))).toBeUndefined();
});

it.each([
  ['prefix=New%2BY', ['New+York'], undefined],
  ['prefix=New%20Y', ['New York'], undefined],
  ['prefix=New+Y&form=1', ['New York'], undefined],
  ['end=', [], expect.stringContaining('empty end')],
])('a listing warns only of an empty end: %s', async (query, keys, warning) => {
  const { app } = testApp();
  for (const key of ['New%20York', 'New+York'])
    await app.request(`/v1/kv/b/${key}`, { method: 'PUT', body: '' });
  const page = JSON.parse(await (await app.request(`/v1/kv/b?${query}`)).text());
  expect(page.keys).toEqual(keys);
  expect(page.warning).toEqual(warning);
});

const names = (count: number) => Array.from({ length: count }, (_, i) => `n-${i}`);

it.each([
  ['a name with an underscore', ['user_id'], ['meta_name']],
  ['a name with a dot', ['ok', 'a.b'], ['meta_name']],
  ['64 plain names', names(64), undefined],
  ['65 plain names', names(65), ['meta_count']],
  ['both faults', [...names(64), 'a_b'], ['meta_name', 'meta_count']],
])('a put stores metadata with %s, and warns if it is not portable', async (_, meta, warnings) => {
  const { app } = testApp();
  const headers = Object.fromEntries(meta.map((name) => [`circlet-meta-${name}`, 'v']));
  const put = await app.request('/v1/kv/b/k', { method: 'PUT', body: '', headers });
  expect(put.status).toBe(204);
  expect(put.headers.get('circlet-warning')?.match(/meta_\w+/g)).toEqual(warnings);
  expect(Object.fromEntries((await app.request('/v1/kv/b/k')).headers)).toMatchObject(headers);
});

it('a get with an unknown Circlet-* header gets its response, and a warning that omits the name', async () => {
  const response = await testApp().app.request('/v1/kv/b/k', { headers: { 'Circlet-TTL-Seconds': '5' } });
  expect(response.status).toBe(404);
  expect(response.headers.get('circlet-warning')).toMatch(/^unknown_header: (?!.*seconds).*Circlet-TTL/i);
});

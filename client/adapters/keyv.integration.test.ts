import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from '@circlet/client/index.ts';
import { Keyv } from 'keyv';
import { Keyv as Keyv6 } from 'keyv6';
import { expect, it, vi } from 'vitest';
import { KeyvCirclet } from './keyv.ts';

const { url } = await clusterForFile();
const client = connect({ url });

it('a store with autoBatch sends concurrent gets as one batch', async () => {
  const proxy = await proxyTo(url);
  const store = new KeyvCirclet({ url: proxy.url, bucket: 'keyv-batched', autoBatch: true });
  await store.set('a', 'tea');
  proxy.seen.length = 0;
  expect(await Promise.all([store.get('a'), store.get('b')])).toEqual(['tea', undefined]);
  expect(proxy.seen.map(({ path }) => path)).toEqual(['/v1/batch']);
});

it.each([
  ['5', (store: KeyvCirclet, namespace: string) => new Keyv({ store, namespace, throwOnErrors: true })],
  ['6', (store: KeyvCirclet, namespace: string) => new Keyv6({ store, namespace })],
])('Keyv %s keeps namespaces apart, and passes each TTL to the cluster', async (version, keyvOf) => {
  const bucket = `keyv-${version}`;
  const one = keyvOf(new KeyvCirclet({ client, bucket }), 'one');
  const other = keyvOf(new KeyvCirclet({ client, bucket }), 'one-more');
  expect(
    await one.setMany([
      { key: 'a', value: 1, ttl: 500_000 },
      { key: 'b', value: 2 },
    ]),
  ).toEqual([true, true]);
  await other.set('a', 3, 900_000);
  const { objects } = await client.raw.keyPage(bucket, { values: true, r: 'quorum' });
  expect(objects.map(({ siblings }) => siblings[0]?.ttlSeconds)).toEqual([
    expect.closeTo(900, -2),
    expect.closeTo(500, -2),
    undefined,
  ]);
  expect(await one.getMany(['a', 'c'])).toEqual([1, undefined]);
  expect(await one.has('b')).toBe(true);
  expect(await one.delete('b')).toBe(true);
  await one.clear();
  expect(await one.getMany(['a'])).toEqual([undefined]);
  expect(await other.getMany(['a'])).toEqual([3]);
});

it('two servers that set a key at once leave a value that both can read', async () => {
  const servers = [0, 1].map(
    () => new Keyv({ store: new KeyvCirclet({ url, bucket: 'raced' }), throwOnErrors: true }),
  );
  for (const value of ['a', 'b']) await client.raw.put('raced', 'keyv:k', JSON.stringify({ value }));
  const [first, second] = await Promise.all(servers.map((keyv) => keyv.get('k')));
  expect(first).toMatch(/^[ab]$/);
  expect(second).toEqual(first);
});

it('a store refuses an option that it would ignore', () => {
  expect(() => new KeyvCirclet({ url, buckt: 'b' } as never)).toThrow('no option "buckt"');
  expect(() => new KeyvCirclet({ client, token: 't' })).toThrow('"token"');
});

it('a store that gets no object of options shows the two forms', () => {
  for (const given of [undefined, url, new URL(url), client])
    expect(() => new KeyvCirclet(given as never)).toThrow('{ url }, or { client }');
});

it('a store under two namespaces of Keyv 5 warns, and refuses to clear either', async () => {
  using warn = vi.spyOn(console, 'warn').mockReturnValue();
  const store = new KeyvCirclet({ client, bucket: 'shared' });
  const pages = new Keyv({ store, namespace: 'pages', throwOnErrors: true });
  const users = new Keyv({ store, namespace: 'users' });
  await users.set('ada', 1);
  await expect(pages.clear()).rejects.toThrow('its own KeyvCirclet');
  expect(await users.get('ada')).toBe(1);
  expect(warn.mock.calls).toHaveLength(1);
});

it('Keyv 5 emits the error of a get that it reports as a miss', async () => {
  const proxy = await proxyTo(url);
  proxy.next(respond(403, { code: 'forbidden' }));
  const errors: unknown[] = [];
  const keyv = new Keyv(new KeyvCirclet({ url: proxy.url })).on('error', (error) => errors.push(error));
  expect(await keyv.get('a')).toBeUndefined();
  expect(errors).toMatchObject([{ code: 'forbidden' }]);
});

it('a subclass whose namespace is a field clears only that namespace', async () => {
  class Pages extends KeyvCirclet {
    // @ts-expect-error -- JavaScript allows a field in place of an accessor.
    override namespace = 'pages';
  }
  const store = new Pages({ client, bucket: 'subclassed' });
  for (const key of ['pages:a', 'users:a']) await store.set(key, 'value');
  await store.clear();
  expect(await store.getMany(['pages:a', 'users:a'])).toEqual([undefined, 'value']);
});

import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { all, newBucket, textOf } from '../testing/helpers.ts';
import { connect } from './index.ts';
import { pagesOf } from './list-keys.ts';

const { url } = await clusterForFile();

it.each(['bucket', 'atomic'] as const)(
  '%s.keys lists a range in either direction, and requests only its limit',
  async (kind) => {
    const proxy = await proxyTo(url);
    const circlet = connect({ url: proxy.url });
    const handle = kind === 'bucket' ? circlet.bucket(newBucket()) : circlet.atomic(newBucket());
    for (const key of ['a', 'b 1', 'b+2', 'c', 'd']) await handle.set(key, 1);
    expect(await all(handle.keys({ start: 'b+2', end: 'd' }))).toEqual(['b+2', 'c']);
    proxy.seen.length = 0;
    expect(await all(handle.keys({ end: 'd', reverse: true, limit: 3 }))).toEqual(['c', 'b+2', 'b 1']);
    expect(await all(handle.keys({ limit: 0 }))).toEqual([]);
    expect(proxy.seen.map(({ query }) => query.get('limit'))).toEqual(['3']);
  },
);

it('a listing with a total asks each page for no more than is left, and counts folders too', async () => {
  const { raw } = connect({ url, w: 'all' });
  const name = newBucket();
  for (const key of ['a/1', 'a/2', 'b', 'c', 'd']) await raw.put(name, key, key);
  const limits: unknown[] = [];
  const pages = pagesOf((cursor, limit = 0) => {
    limits.push(limit);
    return raw.keyPage(name, { cursor, limit: Math.min(limit, 2), delimiter: '/', values: true });
  }, 3);
  const values = (await all(pages)).map(({ prefixes, objects }) => [
    ...prefixes,
    ...objects.flatMap(({ siblings }) => siblings.map(({ value }) => textOf(value))),
  ]);
  expect(limits).toEqual([3, 1]);
  expect(values).toEqual([['a/', 'b'], ['c']]);
});

it('raw.keyPage with values: "meta" gives summaries in place of objects', async () => {
  const { raw } = connect({ url, w: 'all' });
  const name = newBucket();
  await raw.put(name, 'k', 'four', { contentType: 'text/plain' });
  expect(await raw.keyPage(name, { values: 'meta' })).toMatchObject({
    keys: ['k'],
    objects: [],
    summaries: [{ key: 'k', bytes: 4, contentType: 'text/plain' }],
  });
});

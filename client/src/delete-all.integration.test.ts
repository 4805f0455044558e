import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { expect, it } from 'vitest';
import { all, failureOf, newBucket, range } from '../testing/helpers.ts';
import { type Bucket, BatchError, connect, type DeleteAllOptions } from './index.ts';

const { url } = await clusterForFile();
const circlet = connect({ url, w: 'all' });

async function filled(keys: readonly string[]): Promise<Bucket<string>> {
  const bucket = circlet.bucket<string>(newBucket());
  await bucket.setMany(keys.map((key) => [key, 'old']));
  return bucket;
}

it('deleteAll deletes the keys with a prefix in batches, or all keys, and counts them', async () => {
  const bucket = await filled([...range(260).map((n) => `a/${n}`), 'a', 'b']);
  const counts: number[] = [];
  expect(await bucket.deleteAll({ prefix: 'a/', onProgress: ({ deleted }) => counts.push(deleted) })).toBe(
    260,
  );
  expect(counts).toEqual([256, 260]);
  expect(await all(bucket.keys())).toEqual(['a', 'b']);
  expect(await bucket.deleteAll()).toBe(2);
  expect(await bucket.deleteAll()).toBe(0);
});

it.each([
  [{ prefix: '' }],
  [{ prefix: undefined }],
  [{ prefx: 'a' }],
  ['a'],
  [new Set('a')],
  [null],
  [{ onProgress: 1 }],
])('deleteAll(%o) is refused and deletes nothing', async (options) => {
  const bucket = await filled(['k']);
  const error = await failureOf(bucket.deleteAll(options as DeleteAllOptions));
  expect(error.code).toBe('invalid_parameter');
  expect(error.outcome).toBe('none');
  expect(await bucket.get('k')).toBe('old');
});

it('a write between the read and the delete of deleteAll survives', async () => {
  const bucket = await filled(['k']);
  const proxy = await proxyTo(url);
  proxy.fault = async ({ body }) => void (body.includes('"delete"') && (await bucket.set('k', 'new')));
  await connect({ url: proxy.url }).bucket(bucket.name).deleteAll();
  expect(await failureOf(bucket.get('k'))).toMatchObject({ values: ['new'], deleted: true });
  expect(proxy.seen.filter(({ query }) => query.get('r') !== 'quorum')).toEqual([]);
});

it('deleteAll throws when the listing is incomplete', async () => {
  const proxy = await proxyTo(url);
  proxy.failNext('GET', respond(200, { keys: [], complete: false, missing: [7] }));
  const error = await failureOf(connect({ url: proxy.url, retry: false }).bucket('b').deleteAll());
  expect(error).toMatchObject({ code: 'incomplete_listing', outcome: 'none' });
});

it('deleteAll throws when a later batch fails, and its outcome says that keys were deleted', async () => {
  const bucket = await filled(range(257).map(String));
  const proxy = await proxyTo(url);
  let deleted = 0;
  proxy.fault = () => (deleted > 0 ? respond(403) : undefined);
  const handle = connect({ url: proxy.url }).bucket(bucket.name);
  const error = await failureOf(handle.deleteAll({ onProgress: (progress) => ({ deleted } = progress) }));
  expect(error).toBeInstanceOf(BatchError);
  expect(error.outcome).toBe('unknown');
  expect(deleted).toBe(256);
  expect(await all(bucket.keys())).toEqual(['99']);
});

it('deleteAll sends atomic keys in batches, which two calls never share', async () => {
  const names = [newBucket(), newBucket()];
  for (const name of names) await circlet.atomic(name).setMany(range(100).map((n) => [`${n}`, n]));
  const proxy = await proxyTo(url);
  const client = connect({ url: proxy.url });
  const keys = range(50).map(String);
  await Promise.all(names.map((name) => client.atomic(name).deleteMany(keys)));
  expect(proxy.seen.map(({ body }) => names.filter((name) => body.includes(name)).length)).toEqual([1, 1]);
  for (const name of names) expect(await client.atomic(name).deleteAll()).toBe(50);
  expect(proxy.sent('DELETE')).toEqual([]);
});

import { randomBytes } from 'node:crypto';
import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from '@circlet/client/index.ts';
import { expect, it } from 'vitest';
import { Items } from './items.ts';

const [{ url }, ofFive] = await Promise.all([clusterForFile(), clusterForFile({ replicaCount: 5 })]);
const { raw } = connect({ url });
const server = (through = url) => new Items(connect({ url: through }), 'cache');
const set = (key: string, value: string) => server().set([{ key, value, ttlSeconds: undefined }]);

async function stampede(key: string): Promise<void> {
  for (const value of ['older', 'old', 'old']) await raw.put('cache', key, value, { ttlSeconds: 1000 });
}

it('servers that read siblings at once leave one copy, with its expiry', async () => {
  await stampede('read');
  const siblingsAfterReads = async () => {
    await Promise.all(Array.from({ length: 6 }, () => server().get('read')));
    return (await raw.get('cache', 'read')).siblings;
  };
  await expect.poll(siblingsAfterReads).toMatchObject([{ ttlSeconds: expect.closeTo(1000, -2) }]);
});

it.each([
  ['set', 'new'],
  ['delete', undefined],
])('a write-back does not undo a %s that overlaps it', async (key, value) => {
  await stampede(key);
  const proxy = await proxyTo(url);
  proxy.fault = async ({ method, headers }) => {
    if (method !== 'PUT') return undefined;
    await (value === undefined ? server().delete(key) : set(key, value));
    // As if the other write had come just after the coordinator's check.
    delete headers['if-match'];
    return undefined;
  };
  await server(proxy.url).get(key);
  await expect.poll(async () => (await raw.get('cache', key)).siblings).toHaveLength(2);
  expect(await server().getMany([key])).toEqual([value]);
});

it('a server that may not write still reads the newest sibling', async () => {
  await stampede('read-only');
  const proxy = await proxyTo(url);
  proxy.failNext('PUT', respond(403, { code: 'forbidden' }));
  expect(await server(proxy.url).getMany(['read-only'])).toEqual(['old']);
});

it('a set that finds the key full of siblings tries again', async () => {
  const proxy = await proxyTo(url);
  proxy.failNext('PUT', respond(409, { code: 'too_many_siblings' }));
  await server(proxy.url).set([{ key: 'full', value: 'new', ttlSeconds: undefined }]);
  expect(await server().getMany(['full'])).toEqual(['new']);
});

it('500 kB of random bytes fit as base64 under a long key, and 600 kB are refused', async () => {
  const [key, value] = ['k'.repeat(2000), randomBytes(500_000).toString('base64')];
  await set(key, value);
  expect(await server().getMany([key, `${key}k`])).toEqual([value, undefined]);
  await expect(set(key, randomBytes(600_000).toString('base64'))).rejects.toMatchObject({ status: 413 });
});

it('items stay readable while two of their owners are down, but not from one node alone', async () => {
  const client = connect({ url: ofFive.url, retry: false });
  const items = new Items(client, 'cache');
  await client.raw.put('cache', 'k', 'v', { w: 'all' });
  const [last, ...others] = (await client.raw.locate('cache', 'k')).preferenceList.map(({ node }) => node);
  const reads = () => [items.get('k'), items.has('k'), items.getMany(['k']), items.texts.get('k')];
  for (const node of others.slice(0, 2)) await ofFive.stopReplica(node);
  expect(await Promise.all(reads())).toMatchObject([{ value: 'v' }, true, ['v'], 'v']);
  for (const node of ofFive.replicas)
    if (node !== last && !others.slice(0, 2).includes(node)) await ofFive.stopReplica(node);
  await Promise.all(reads().map((read) => expect(read).rejects.toThrow('quorum_unavailable')));
  expect((await client.raw.get('cache', 'k', { r: 1 })).siblings).toHaveLength(1);
});

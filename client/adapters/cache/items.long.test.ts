import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from '@circlet/client/index.ts';
import { expect, it } from 'vitest';
import { Items } from './items.ts';

const { url } = await clusterForFile();
const { raw } = connect({ url });
const server = () => new Items(connect({ url, timeoutMs: 60_000 }), 'cache');

it('30 servers that set 300 kB under one key at once all succeed, and reads then leave one copy', async () => {
  const item = { key: 'home', value: 'x'.repeat(300_000), ttlSeconds: undefined };
  await Promise.all(Array.from({ length: 30 }, () => server().set([item])));
  const copiesAfterRead = async () => {
    await server().get('home');
    return (await raw.get('cache', 'home')).siblings.length;
  };
  await expect.poll(copiesAfterRead, { timeout: 60_000 }).toBe(1);
  expect(await server().get('home')).toEqual(item);
});

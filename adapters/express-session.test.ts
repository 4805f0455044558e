import { promisify } from 'node:util';
import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from 'circlet/client';
import { expect, it } from 'vitest';
import { sessionServer } from './testing/servers.ts';

const { url } = await clusterForFile();

it.each(['/page', '/click'])(
  'a request for %s that ends after a logout on another server does not undo it',
  async (path) => {
    const one = await sessionServer(url, path);
    const cookie = await one.login();
    const two = await sessionServer(url, path, () => one.visit('/logout', cookie));
    expect(await two.visit(path, cookie)).toBe('ada');
    expect([await one.visit('/page', cookie), await one.sessions(), two.errors]).toEqual(['nobody', {}, []]);
  },
);

it('a page view renews the session in two requests, and does not undo a change that overlaps it', async () => {
  const one = await sessionServer(url, 'renewed');
  const cookie = await one.login();
  const [id = ''] = Object.keys((await one.sessions()) ?? {});
  const stored = connect({ url }).atomic('renewed');
  const proxy = await proxyTo(url);
  const two = await sessionServer(proxy.url, 'renewed', async () => {
    await one.visit('/click', cookie);
    await stored.touch(id, { ttlSeconds: 100 });
  });
  await two.visit('/page', cookie);
  expect(await stored.getEntry(id)).toMatchObject({
    value: { clicks: 1 },
    ttlSeconds: expect.closeTo(1000, -2),
  });
  expect(proxy.seen.map(({ method }) => method)).toEqual(['GET', 'POST']);
});

it('a save that the cluster refuses reaches the error handler', async () => {
  const proxy = await proxyTo(url);
  const server = await sessionServer(proxy.url, 'refused');
  proxy.fault = () => respond(403, { code: 'forbidden' });
  await server.login();
  await expect.poll(() => server.errors).toMatchObject([{ code: 'forbidden' }]);
});

it('length counts the sessions, and clear ends them', async () => {
  const server = await sessionServer(url, 'counted');
  const [cookie] = await Promise.all([server.login(), server.login()]);
  expect(await promisify(server.store.length.bind(server.store))()).toBe(2);
  await promisify(server.store.clear.bind(server.store))();
  expect(await server.visit('/page', cookie)).toBe('nobody');
});

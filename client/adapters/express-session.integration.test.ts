import { promisify } from 'node:util';
import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { connect } from '@circlet/client/index.ts';
import type { SessionData } from 'express-session';
import { expect, it } from 'vitest';
import { CircletStore } from './express-session.ts';
import { sessionServer } from './testing/servers.ts';

const { url } = await clusterForFile();

it.each(['/page', '/click'])(
  'a request for %s that ends after a logout on another server does not undo it',
  async (path) => {
    const one = await sessionServer(url, path);
    const cookie = await one.login();
    const two = await sessionServer(url, path, () => one.visit('/logout', cookie));
    expect(await two.visit(path, cookie)).toBe('ada');
    expect(await one.visit('/page', cookie)).toBe('nobody');
    expect(await one.sessions()).toEqual({});
    expect(two.errors).toEqual([]);
  },
);

it('a proxy in front of the cluster sees too little of a cookie to act as its user', async () => {
  const proxy = await proxyTo(url);
  const server = await sessionServer(proxy.url, 'logged');
  const cookie = await server.login();
  expect(await server.visit('/click', cookie)).toBe('ada');
  const id = proxy.sent('GET')[0]?.path.split('/').at(-1);
  const signature = decodeURIComponent(cookie).split(`${id}.`)[1];
  const seen = proxy.seen.map(({ path, headers, body }) => [
    decodeURIComponent(path),
    headers,
    body.toString(),
  ]);
  expect(signature).toHaveLength(43);
  expect(JSON.stringify(seen)).not.toContain(signature);
  for (const bare of [id, `s:${id}`])
    expect(await server.visit('/page', `connect.sid=${bare}`)).toBe('nobody');
});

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

it("a renewed session's cookie has the time left, and a longer maxAge outlasts the next page view", async () => {
  const store = new CircletStore({ url, bucket: 'remembered' });
  const stored = connect({ url }).atomic('remembered');
  const cookie = { originalMaxAge: 1_000_000, expires: new Date(0).toISOString() };
  await stored.set('id', { cookie }, { ttlSeconds: 1000 });
  const view = async (maxAge?: number) => {
    const data = (await promisify(store.load.bind(store))('id')) as SessionData;
    const leftMs = data.cookie.maxAge;
    data.cookie.maxAge = maxAge ?? data.cookie.originalMaxAge!;
    await promisify(store.touch.bind(store))('id', data);
    return leftMs;
  };
  expect(await view(9_000_000)).toBeCloseTo(1_000_000, -5);
  await view();
  expect((await stored.getEntry('id'))?.ttlSeconds).toBeCloseTo(9000, -2);
});

it('compareAndSet saves no session that has ended or has another generation', async () => {
  const store = new CircletStore({ url, bucket: 'generations' });
  const save = promisify(store.compareAndSet.bind(store));
  const data = { __fastifySessionMetadata: { generation: 'second' } } as unknown as SessionData;
  await expect(save('id', 'id', data)).rejects.toMatchObject({ code: 'ENOENT' });
  await promisify(store.set.bind(store))('id', data);
  await expect(save('id', 'first', data)).rejects.toMatchObject({ code: 'ENOENT' });
  await save('id', 'second', data);
});

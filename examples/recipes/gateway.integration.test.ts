import { createServer } from 'node:http';
import { drop, listen, loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { getRequestListener } from '@hono/node-server';
import { connect } from 'circlet/client';
import { expect, it, onTestFinished } from 'vitest';
import { all } from '../../client/testing/helpers.ts';
import { gateway } from './gateway.ts';

const cluster = await clusterForFile();

/** Starts a gateway that admits only ada. `behind` sees what it sends to the cluster. */
async function start() {
  const behind = await proxyTo(cluster.url);
  behind.relay = (chunks) => chunks;
  const app = gateway(behind.url, 'gateway-token', async (token) => token === 'ada');
  const server = createServer(getRequestListener(app.fetch, { overrideGlobalObjects: false }));
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `${await listen(server)}/kv`, behind };
}

it('the client writes, lists, commits, locks and watches through the gateway', async () => {
  const circlet = connect({ url: (await start()).url, token: 'ada' });
  const [shop, key] = [circlet.atomic<number>('shop'), 'a/../%2F ü+?'];
  await using mirror = await shop.mirror({ prefix: 'a/' });
  await shop.set(key, 1);
  await shop.withLock('lock', (lock) => circlet.transaction().checkLock(lock).increment(shop, key).commit());
  await expect.poll(() => mirror.get(key)).toBe(2);
  expect(await all(shop.keys({ prefix: key }))).toEqual([key]);
  expect(await shop.touch(key, { ttlSeconds: 60 })).toBe(true);
  expect(await shop.delete(key)).toBe(true);
  expect(await shop.has(key)).toBe(false);

  for (const value of ['1', '2']) await circlet.raw.put('shop', key, value);
  expect((await circlet.raw.get('shop', key)).siblings).toHaveLength(2);
});

it('a caller that the gateway does not admit reaches nothing, even with the token that Circlet accepts', async () => {
  const { url, behind } = await start();
  const shop = connect({ url, token: 'gateway-token' }).atomic('shop');
  await expect(shop.get('a')).rejects.toMatchObject({ status: 401 });
  expect((await fetch(`${url}/v1/atomic/shop/a`)).status).toBe(401);
  expect(behind.seen).toEqual([]);
});

it("the cluster gets the gateway's token, and none of the caller's credentials", async () => {
  const { url, behind } = await start();
  const headers = { Authorization: 'Bearer ada', Cookie: 'session=secret' };
  expect((await fetch(`${url}/v1/atomic/shop/a`, { headers })).status).toBe(404);
  expect(behind.seen).toMatchObject([{ headers: { authorization: 'Bearer gateway-token' } }]);
  expect(behind.seen[0]?.headers).not.toHaveProperty('cookie');
});

it("the client retries a write and a read that were lost on the gateway's way to the cluster", async () => {
  const { url, behind } = await start();
  const shop = connect({ url, token: 'ada' }).atomic('shop');
  behind.next(loseResponse, undefined, drop);
  await shop.increment('visits');
  expect(await shop.get('visits')).toBe(1);
  expect(behind.seen).toHaveLength(4);
});

import { connect } from 'circlet/client';
import { startCluster, type TestCluster } from 'circlet/testing';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { createShop } from './app.ts';
import { logIn } from './browser.ts';
import { add, type Cart } from './cart.ts';

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster();
});
afterEach(() => Promise.all(cluster.replicas.map((name) => cluster.startReplica(name))));
afterAll(() => cluster.stop());

/** Each instance has its own client, so its writes can be concurrent with those of another. */
const newShop = () => createShop(connect({ url: cluster.url }));

it('the shop keeps selling while each replica in turn goes down and comes back', async () => {
  const browser = await logIn(await newShop(), 'alice');
  let sold = 0;
  const buy = async () => {
    await browser('POST', '/cart/tea');
    expect(await browser('POST', '/checkout')).toEqual(['tea']);
    sold++;
  };
  for (const name of cluster.replicas) {
    await Promise.all([buy(), cluster.stopReplica(name)]);
    await buy();
    await Promise.all([buy(), cluster.startReplica(name)]);
  }
  expect(await browser('GET', '/purchases')).toHaveLength(sold);
  expect(await browser('GET', '/cart')).toEqual([]);
});

it('concurrent additions to a cart are all kept, and a removed item does not come back', async () => {
  const [phone, laptop] = [await logIn(await newShop(), 'bob'), await logIn(await newShop(), 'bob')];
  await phone('POST', '/cart/kettle');
  // Another instance reads the cart with the kettle in it, and writes only after the phone and the laptop have.
  await connect({ url: cluster.url })
    .bucket<Cart>('carts')
    .update('bob', async (cart) => {
      await Promise.all([phone('DELETE', '/cart/kettle'), laptop('POST', '/cart/tea')]);
      return add(cart, 'tea');
    });
  expect(await phone('GET', '/cart')).toEqual(['tea', 'tea']);
});

it('two checkouts at once sell each item once', async () => {
  const [phone, laptop] = [await logIn(await newShop(), 'carol'), await logIn(await newShop(), 'carol')];
  await phone('POST', '/cart/cup');
  await Promise.all([phone('POST', '/checkout'), laptop('POST', '/checkout')]);
  expect(await phone('GET', '/purchases')).toEqual(['cup']);
  expect(await phone('POST', '/checkout')).toEqual([]);
});

it('a session ends at logout, even for a replica that missed the logout', async () => {
  const [first, second] = cluster.replicas;
  const browser = await logIn(await newShop(), 'dave');
  await cluster.stopReplica(first);
  await browser('POST', '/logout');
  await cluster.startReplica(first);
  await cluster.stopReplica(second);
  await expect(browser('GET', '/cart')).rejects.toThrow('401');
});

it('the shop answers 503 while two of three replicas are down', async () => {
  const browser = await logIn(await createShop(connect({ url: cluster.url, retry: false })), 'erin');
  await Promise.all(cluster.replicas.slice(1).map((name) => cluster.stopReplica(name)));
  await expect(browser('POST', '/cart/tea')).rejects.toThrow('503');
});

it('the shop refuses a bad name, a made-up session and an unknown product', async () => {
  const shop = await newShop();
  await expect(logIn(shop, 'a%2Fb')).rejects.toThrow('400');
  expect((await shop.request('/cart', { headers: { Cookie: `session=${'x'.repeat(2_000)}` } })).status).toBe(
    401,
  );
  await expect((await logIn(shop, 'frank'))('POST', '/cart/coffee')).rejects.toThrow('404');
});

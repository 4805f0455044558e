import { connect } from 'circlet/client';
import { startCluster, type TestCluster } from 'circlet/testing';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { createShop } from './app.ts';
import { logIn, statusOf } from './browser.ts';
import { add, type Cart } from './cart.ts';

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster();
});
afterEach(() => Promise.all(cluster.replicas.map((name) => cluster.startReplica(name))));
afterAll(() => cluster.stop());

/** Each instance has its own client, so its writes can be concurrent with those of another. */
const newShop = () => createShop(connect({ url: cluster.url }));

/** Eight customers, each on another instance. */
const crowd = (name: string) =>
  Promise.all(Array.from({ length: 8 }, async (_, i) => logIn(await newShop(), `${name}${i}`)));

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
  expect(await phone('GET', '/stock')).toMatchObject({ cup: 19 });
  expect(await phone('POST', '/checkout')).toEqual([]);
});

it('of eight customers who claim one user name at once, one gets it and can claim it again', async () => {
  const browsers = await crowd('fan');
  const claim = () => Promise.all(browsers.map((browser) => statusOf(browser('PUT', '/user-names/teafan'))));
  const statuses = await claim();
  expect(statuses.toSorted((a, b) => a - b)).toEqual([200, 409, 409, 409, 409, 409, 409, 409]);
  expect(await claim()).toEqual(statuses);
});

it('eight customers buy exactly the three kettles in stock while a replica goes down', async () => {
  const stock = connect({ url: cluster.url }).atomic<number>('stock');
  await stock.set('kettle', 3);
  const browsers = await crowd('buyer');
  const everyone = (method: string, path: string) =>
    Promise.all(browsers.map((browser) => browser(method, path)));
  const checkOut = () => Promise.all(browsers.map((browser) => statusOf(browser('POST', '/checkout'))));
  await everyone('POST', '/cart/kettle');
  const [statuses] = await Promise.all([checkOut(), cluster.stopReplica(cluster.replicas[0])]);
  expect(statuses.toSorted((a, b) => a - b)).toEqual([200, 200, 200, 409, 409, 409, 409, 409]);
  expect((await everyone('GET', '/purchases')).flat()).toHaveLength(3);
  expect((await everyone('GET', '/cart')).flat()).toHaveLength(5);
  expect(await stock.get('kettle')).toBe(0);
});

it('a checkout sells what is in stock, and the rest after a restock', async () => {
  const browser = await logIn(await newShop(), 'grace');
  const stock = connect({ url: cluster.url }).atomic<number>('stock');
  await stock.set('kettle', 0);
  for (const product of ['tea', 'kettle']) await browser('POST', `/cart/${product}`);
  await expect(browser('POST', '/checkout')).rejects.toThrow('"soldOut":["kettle"],"bought":["tea"]');
  await stock.increment('kettle');
  expect(await browser('POST', '/checkout')).toEqual(['kettle']);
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
  const browser = await logIn(shop, 'frank');
  await expect(browser('POST', '/cart/coffee')).rejects.toThrow('404');
  await expect(browser('PUT', '/user-names/Frank')).rejects.toThrow('400');
});

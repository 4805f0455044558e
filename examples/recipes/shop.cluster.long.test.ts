import { randomInt, randomUUID } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { planLayout } from '@circlet/cluster/layout.ts';
import { findNatsServer } from '@circlet/cluster/nats-server.ts';
import { Supervisor } from '@circlet/cluster/supervisor.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { until } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { type Circlet, CircletError, connect } from 'circlet/client';
import { expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../cli/testing/cli.ts';
import { assignLogin } from './logins.ts';
import { type Items, placeOrder } from './orders.ts';

/** The first item sells out. */
const STOCK: Items = Object.fromEntries(
  Array.from({ length: 20 }, (_, i) => [`item-${i}`, i === 0 ? 20 : 1_000_000]),
);
const CUSTOMERS = 16;
const KILLS = [
  ['storage-0'],
  ['coordinator-0'],
  ['nats-0'],
  ['storage-2', 'coordinator-1'],
  ['coordinator-0', 'coordinator-1'],
  ['storage-0', 'storage-1', 'storage-2', 'storage-3'],
];

/** Customers who order and change their logins until they are stopped, and remember each result. */
function startCustomers(url: readonly string[]) {
  const placed: Record<string, Items> = {};
  const users: Record<string, { login: string }> = {};
  const refused = { orders: 0, logins: 0 };
  let isStopped = false;
  const shop = async (user: string) => {
    const circlet = connect({ url });
    for (;;) {
      if (isStopped) return;
      const [id, login] = [randomUUID(), `login-${randomInt(2 * CUSTOMERS)}`];
      const items = Object.fromEntries([1, 2, 3].map((count) => [`item-${randomInt(20)}`, count]));
      if (await untilAnswered(() => placeOrder(circlet, id, items))) placed[id] = items;
      else refused.orders++;
      if (await untilAnswered(() => assignLogin(circlet, user, login))) users[user] = { login };
      else refused.logins++;
    }
  };
  const untilAnswered = async (call: () => Promise<boolean>) => {
    for (const endMs = performance.now() + 120_000; ;)
      try {
        return await call();
      } catch (error) {
        const isPassing = error instanceof CircletError && (error.retryable || error.outcome === 'unknown');
        if (!isPassing || performance.now() > endMs) throw error;
      }
  };
  const running = Promise.all(Array.from({ length: CUSTOMERS }, (_, i) => shop(`user-${i}`)));
  const count = () => Object.keys(placed).length;
  return {
    placed,
    users,
    refused,
    untilMoreOrders(goal = count() + 50) {
      return Promise.race([running, until('more orders are placed', async () => count() >= goal, 90_000)]);
    },
    async stop() {
      isStopped = true;
      await running;
    },
  };
}

/** Reads everything, and checks that the stock agrees with the orders, and the logins with the users. */
async function audit(circlet: Circlet) {
  const all = async <T>(name: string): Promise<Record<string, T>> => {
    const bucket = circlet.atomic<T>(name);
    const keys: string[] = [];
    for await (const key of bucket.keys()) keys.push(key);
    return Object.fromEntries(await bucket.getMany(keys));
  };
  const [orders, users] = [await all<Items>('orders'), await all<{ login: string }>('users')];
  const left = { ...STOCK };
  for (const [item, count] of Object.values(orders).flatMap((items) => Object.entries(items)))
    left[item] = must(left[item], 'a known item') - count;
  expect(await all('stock')).toEqual(left);
  expect(left['item-0']).toBeGreaterThanOrEqual(0);
  const logins = Object.entries(await all<string>('logins'));
  expect(Object.fromEntries(logins.map(([login, user]) => [user, { login }]))).toEqual(users);
  expect(logins).toHaveLength(Object.keys(users).length);
  return { orders, users };
}

it("a shop's orders, stock and logins agree after kills under load, and after a restore", {
  timeout: 600_000,
}, async () => {
  const cluster = await startLocalCluster({ storage: 4, coordinators: 2 });
  onTestFinished(() => cluster.down());
  const { supervisor, urls } = cluster;
  let { layout } = cluster;
  async function cli(...args: string[]): Promise<string> {
    const env = {
      CIRCLET_URL: must(urls[0], 'a coordinator'),
      CIRCLET_ADMIN: `http://127.0.0.1:${layout.coordinators[0]?.adminPort}`,
    };
    const { code, stdout, stderr } = await runCli(args, { env });
    expect(code, stderr).toBe(0);
    return stdout.toString();
  }
  const circlet = connect({ url: urls });
  await cli('wait', '--members', '4');
  await circlet.atomic('stock').setMany(Object.entries(STOCK));

  const customers = startCustomers(urls);
  for (const names of KILLS) {
    await customers.untilMoreOrders();
    await Promise.all(names.map((name) => supervisor.kill(name)));
    const isSurvivable = names.length === 1 && names[0] !== 'nats-0';
    if (isSurvivable) await customers.untilMoreOrders();
    await Promise.all(names.map((name) => supervisor.start(name)));
  }
  await cli('wait');
  const beforeBackup = { ...customers.placed };
  const made = JSON.parse(await cli('backup', '--all', '-o', 'json'));
  await customers.untilMoreOrders();
  await customers.stop();
  expect(await audit(circlet)).toEqual({ orders: customers.placed, users: customers.users });
  expect(customers.refused.orders).toBeGreaterThan(0);
  expect(customers.refused.logins).toBeGreaterThan(0);

  await supervisor.down();
  for (const { dataDir } of layout.storage) rmSync(dataDir, { recursive: true });
  layout = await planLayout({ ...layout.shape, storage: 3 });
  const restored = new Supervisor(layout, must(findNatsServer(), 'nats-server'));
  onTestFinished(() => restored.down());
  const backup = join(layout.shape.dataDir, 'backups', made.backups[0].name);
  await Promise.all(layout.storage.map(({ name }) => restored.restore(name, backup)));
  await restored.up();
  await cli('wait', '--members', '3');
  const { orders } = await audit(circlet);
  expect(orders).toMatchObject(beforeBackup);
  expect(customers.placed).toMatchObject(orders);

  const later = startCustomers(urls);
  await later.untilMoreOrders();
  await later.stop();
  expect((await audit(circlet)).orders).toEqual({ ...orders, ...later.placed });
});

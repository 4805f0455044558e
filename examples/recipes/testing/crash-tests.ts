import { randomUUID } from 'node:crypto';
import type { FaultProxy } from '@circlet/cluster/testing/fault-proxy.ts';
import { proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { type Circlet, connect } from 'circlet/client';
import { expect, it } from 'vitest';
import type { Logins } from '../logins.ts';
import type { Orders } from '../orders.ts';
import { interrupt, type Interruption } from './interrupt.ts';

type Calls = Pick<Logins, 'assign' | 'find'> & Pick<Orders, 'place' | 'available'>;
/** The login and the order in one language. Calls with the same URL share a client. */
export type Recipes = (url: string, patienceMs?: number) => Calls;

/** Two calls that compete for keys of their own. */
interface Contest {
  readonly first: (url: string) => Promise<boolean>;
  readonly second: (url: string) => Promise<boolean>;
  /** Gets the calls' results, and throws if the stored data is wrong. */
  readonly audit: (first: boolean | undefined, second: boolean | undefined) => Promise<void>;
}

interface Stage {
  readonly recipes: Recipes;
  readonly url: string;
  readonly direct: Circlet;
}

type Follower = 'a rival' | 'a repeat';
type Task = (stage: Stage, follower: Follower) => Promise<Contest>;

/** Ada wants a login. The rival is Bob, who wants the same. */
const loginTask =
  (isNew: boolean): Task =>
  async ({ recipes, url, direct }, follower) => {
    const [ada, bob, old, wanted] = [randomUUID(), randomUUID(), randomUUID(), randomUUID()];
    const users = direct.atomic<{ login?: string; city: string }>('users');
    if (!isNew)
      await Promise.all([
        users.set(ada, { login: old, city: 'Bern' }),
        direct.atomic('logins').set(old, ada),
      ]);
    return {
      first: (via) => recipes(via).assign(ada, wanted),
      second: (via) => recipes(via).assign(follower === 'a rival' ? bob : ada, wanted),
      audit: async (first, second) => {
        const [ofAda, ofBob] = await Promise.all([users.get(ada), users.get(bob)]);
        const has = { ada: ofAda?.login === wanted, bob: ofBob?.login === wanted };
        expect(has.ada, 'exactly one user has the login').toBe(!has.bob);
        expect(await recipes(url).find(wanted), 'its user is found').toBe(has.ada ? ada : bob);
        expect(first ?? has.ada, 'the first result is true').toBe(has.ada);
        expect(second, 'the second result is true').toBe(follower === 'a rival' ? has.bob : has.ada);
        if (isNew) return;
        expect(ofAda).toMatchObject({ login: has.ada ? wanted : old, city: 'Bern' });
        expect(await recipes(url).assign(randomUUID(), old), 'only a login in use is taken').toBe(has.ada);
      },
    };
  };

/** There is enough for only one of two orders. The rival comes when the first order's holds are overdue. */
const orderTask: Task = async ({ recipes, url, direct }, follower) => {
  const [id, rival, abandoned, name] = [randomUUID(), randomUUID(), randomUUID(), randomUUID()];
  const [cup, jam, tea] = [`cup ${name}`, `jam ${name}`, `tea ${name}`];
  await direct.atomic('stock').setMany([
    [cup, { free: 4, holds: [{ order: abandoned, count: 1, sinceMs: 0 }] }],
    [jam, { free: 1 }],
    [tea, { free: 9 }],
  ]);
  const items = { [cup]: 2, [jam]: 1, [tea]: 3 };
  const isPlaced = async (order: string): Promise<boolean> =>
    (await direct.atomic<{ placed: boolean }>('orders').get(order))?.placed === true;
  return {
    first: (via) => recipes(via).place(id, items),
    second: (via) =>
      follower === 'a rival' ? recipes(via, 0).place(rival, items) : recipes(via).place(id, items),
    audit: async (first, second) => {
      const left = await Promise.all([cup, jam, tea].map((item) => recipes(url, 0).available(item)));
      const placed = { first: await isPlaced(id), rival: await isPlaced(rival) };
      expect(left, 'the items of exactly one order are gone').toEqual([3, 0, 6]);
      expect(placed.first, 'exactly one order is placed').toBe(!placed.rival);
      expect(first ?? placed.first, 'the first result is true').toBe(placed.first);
      expect(second, 'the second result is true').toBe(follower === 'a rival' ? placed.rival : placed.first);
    },
  };
};

export const TASKS = {
  'a sign-up': loginTask(true),
  'a change of login': loginTask(false),
  'an order': orderTask,
} satisfies Record<string, Task>;

const FOLLOWERS = ['a rival', 'a repeat'] as const;
const OF_WRITES = ['a pause before', 'a crash after', 'a lost response to', 'a late arrival of'] as const;

/** A crash before a request, or after a read, leaves the data of a crash after the last write. So only the long tests try those. */
function interruptionsOf(isWrite: boolean, triesAll: boolean): readonly Interruption[] {
  if (triesAll)
    return ['a crash before', ...(isWrite ? OF_WRITES : (['a pause before', 'a crash after'] as const))];
  return isWrite ? OF_WRITES : ['a pause before'];
}

export const stageFor = (recipes: Recipes, url: string): Stage => ({
  recipes,
  url,
  direct: connect({ url }),
});

/** Runs the task without a fault, and tells of each of its requests whether it is a write. */
async function writesOf(stage: Stage, task: Task, proxy: FaultProxy): Promise<boolean[]> {
  const { first, second, audit } = await task(stage, 'a rival');
  await audit(await first(proxy.url), await second(stage.url));
  return proxy.seen.map(({ method }) => method !== 'GET' && method !== 'HEAD');
}

/** Interrupts the task at each request, lets another call follow, and returns what went wrong where. */
export async function damageOf(
  stage: Stage,
  task: Task,
  interruptions: (isWrite: boolean) => readonly Interruption[],
): Promise<Record<string, string>> {
  const proxy = await proxyTo(stage.url);
  const damage: Record<string, string> = {};
  for (const [index, isWrite] of (await writesOf(stage, task, proxy)).entries())
    for (const how of interruptions(isWrite))
      for (const follower of FOLLOWERS) {
        const { first, second, audit } = await task(stage, follower);
        const interrupted = await interrupt(proxy, how, index + 1, () => first(proxy.url));
        expect(interrupted.request).toBeDefined();
        const ofSecond = await second(stage.url);
        await audit(await interrupted.finish(), ofSecond).catch((error: Error) => {
          damage[`${how} request ${index + 1}`] ??= `after ${follower}: ${error.message}`;
        });
      }
  return damage;
}

export function testRecipes(recipes: Recipes, url: string, triesAll: boolean): void {
  const stage = stageFor(recipes, url);

  it.each(Object.entries(TASKS))(
    '%s is right after a crash, a pause, a lost response or a late write at each request',
    async (_name, task) =>
      expect(await damageOf(stage, task, (isWrite) => interruptionsOf(isWrite, triesAll))).toEqual({}),
  );

  it('of a former and a new user of a login, exactly one gets it, wherever each of them pauses', async () => {
    const [ofFormer, ofNewcomer] = [await proxyTo(url), await proxyTo(url)];
    const [former, newcomer] = [randomUUID(), randomUUID()];
    for (let first = 2; first <= 6; first++)
      for (let second = 2; second <= 7; second++) {
        const login = randomUUID();
        for (const each of [login, former]) await recipes(url).assign(former, each);
        const pause = (proxy: FaultProxy, at: number, id: string) =>
          interrupt(proxy, 'a pause before', at, () => recipes(proxy.url).assign(id, login));
        const calls = {
          former: await pause(ofFormer, first, former),
          newcomer: await pause(ofNewcomer, second, newcomer),
        };
        const results = { former: await calls.former.finish(), newcomer: await calls.newcomer.finish() };
        const winner = await recipes(url).find(login);
        expect(winner).toBeDefined();
        expect(results, `pauses at ${first} and ${second}`).toEqual({
          former: winner === former,
          newcomer: winner === newcomer,
        });
      }
  });

  it('an order that is repeated with other items loses no stock, and an item keeps its other fields', async () => {
    const [id, jug, bowl] = [randomUUID(), randomUUID(), randomUUID()];
    const stock = stage.direct.atomic('stock');
    const crashed = { free: 3, holds: [{ order: id, count: 2, sinceMs: Date.now() }] };
    await Promise.all([stock.set(jug, crashed), stock.set(bowl, { free: 5, price: 900 })]);
    const orders = recipes(url);
    expect(await orders.place(id, { [bowl]: 1 })).toBe(true);
    expect(await orders.available(jug)).toBe(5);
    expect(await stock.get(bowl)).toMatchObject({ free: 4, price: 900 });
    await expect(orders.place(id, { [bowl]: 2 })).rejects.toThrow('other items');

    const other = randomUUID();
    await stock.set(jug, { free: 3, holds: [{ order: other, count: 2, sinceMs: Date.now() }] });
    expect(await orders.place(other, { [jug]: 500 })).toBe(false);
    expect(await orders.available(jug)).toBe(5);
  });

  it('concurrent buyers, who each send their order twice, get exactly the stock', async () => {
    const [cup, tea] = [`cup ${randomUUID()}`, `tea ${randomUUID()}`];
    for (const [item, count] of Object.entries({ [cup]: 20, [tea]: 5 }))
      await stage.direct.atomic('stock').increment(item, count, { path: 'free' });
    const [one, other] = [recipes((await proxyTo(url)).url), recipes((await proxyTo(url)).url)];
    const buy = async (id: string): Promise<boolean> => {
      const results = await Promise.all([
        one.place(id, { [cup]: 2, [tea]: 1 }),
        other.place(id, { [tea]: 1, [cup]: 2 }),
      ]);
      expect(results[0]).toBe(results[1]);
      return results[0];
    };
    const placed = await Promise.all(Array.from({ length: 8 }, () => buy(randomUUID())));
    expect(placed.filter(Boolean)).toHaveLength(5);
    expect({ cup: await one.available(cup), tea: await one.available(tea) }).toEqual({ cup: 10, tea: 0 });
  });

  it('a hold stays until it is overdue, and a count must be a positive integer', async () => {
    const [proxy, tea] = [await proxyTo(url), randomUUID()];
    await stage.direct.atomic('stock').increment(tea, 1, { path: 'free' });
    await interrupt(proxy, 'a crash after', 3, () => recipes(proxy.url).place(randomUUID(), { [tea]: 1 }));
    expect(await recipes(url).place(randomUUID(), { [tea]: 1 })).toBe(false);
    for (const count of [0, -1, 0.5])
      await expect(recipes(url).place(randomUUID(), { [tea]: count })).rejects.toThrow('positive integer');
    expect(await recipes(url, 0).available(tea)).toBe(1);
  });
}

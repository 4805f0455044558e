import { randomUUID } from 'node:crypto';
import type { FaultProxy } from '@circlet/cluster/testing/fault-proxy.ts';
import { proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { type Circlet, connect } from 'circlet/client';
import { expect, it } from 'vitest';
import type { Items } from '../orders.ts';
import { interrupt, type Interruption } from './interrupt.ts';

interface Calls {
  assign(id: string, login: string): Promise<boolean>;
  place(id: string, items: Items): Promise<boolean>;
}
/** The login and the order in one language. Calls with the same URL share a client. */
export type Recipes = (url: string) => Calls;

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
        expect(await direct.atomic('logins').get(wanted), 'its user is found').toBe(has.ada ? ada : bob);
        expect(first ?? has.ada, 'the first result is true').toBe(has.ada);
        expect(second, 'the second result is true').toBe(follower === 'a rival' ? has.bob : has.ada);
        if (isNew) return;
        expect(ofAda).toMatchObject({ login: has.ada ? wanted : old, city: 'Bern' });
        expect(await recipes(url).assign(randomUUID(), old), 'only a login in use is taken').toBe(has.ada);
      },
    };
  };

/** There is enough for only one of two orders. */
const orderTask: Task = async ({ recipes, direct }, follower) => {
  const [id, rival, name] = [randomUUID(), randomUUID(), randomUUID()];
  const [cup, jam, tea] = [`cup ${name}`, `jam ${name}`, `tea ${name}`];
  const stock = direct.atomic('stock');
  await stock.setMany(Object.entries({ [cup]: 5, [jam]: 1, [tea]: 9 }));
  const items = { [cup]: 2, [jam]: 1, [tea]: 3 };
  const isPlaced = (order: string): Promise<boolean> => direct.atomic('orders').has(order);
  return {
    first: (via) => recipes(via).place(id, items),
    second: (via) => recipes(via).place(follower === 'a rival' ? rival : id, items),
    audit: async (first, second) => {
      const left = await Promise.all([cup, jam, tea].map((item) => stock.get(item)));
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
  const stock = stage.direct.atomic('stock');

  it.each(Object.entries(TASKS))(
    '%s is right after a crash, a pause, a lost response or a late write at each request',
    async (_name, task) =>
      expect(await damageOf(stage, task, (isWrite) => interruptionsOf(isWrite, triesAll))).toEqual({}),
  );

  it("a user whose record names another's login does not free it", async () => {
    const [ada, bob, login] = [randomUUID(), randomUUID(), randomUUID()];
    await stage.direct.atomic('users').set(bob, { login });
    await recipes(url).assign(ada, login);
    await recipes(url).assign(bob, randomUUID());
    expect(await stage.direct.atomic('logins').get(login)).toBe(ada);
  });

  it('an order with a used id, an unknown item or a bad count takes nothing', async () => {
    const [id, tea, orders] = [randomUUID(), randomUUID(), recipes(url)];
    await stock.set(tea, 5);
    expect(await orders.place(id, { [tea]: 1 })).toBe(true);
    expect(await orders.place(id, { [tea]: 2 })).toBe(false);
    expect(await orders.place(randomUUID(), { [tea]: 1, unknown: 1 })).toBe(false);
    for (const count of [0, -1, 0.5])
      await expect(orders.place(randomUUID(), { [tea]: count })).rejects.toThrow('positive integer');
    expect(await stock.get(tea)).toBe(4);
  });

  it('concurrent buyers, who each send their order twice, get exactly the stock', async () => {
    const [cup, tea] = [`cup ${randomUUID()}`, `tea ${randomUUID()}`];
    await stock.setMany(Object.entries({ [cup]: 20, [tea]: 5 }));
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
    expect({ cup: await stock.get(cup), tea: await stock.get(tea) }).toEqual({ cup: 10, tea: 0 });
  });
}

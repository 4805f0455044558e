import { promisify } from 'node:util';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { MemoryStore, type Options, type Store } from 'express-rate-limit';
import session from 'express-session';
import * as fc from 'fast-check';
import { Keyv } from 'keyv';
import { Keyv as Keyv6 } from 'keyv6';
import { createStorage, type Storage } from 'unstorage';
import { afterEach, expect, it, vi } from 'vitest';
import { CircletStore as Hits } from './express-rate-limit.ts';
import { CircletStore as Sessions } from './express-session.ts';
import { KeyvCirclet } from './keyv.ts';
import { circletDriver } from './unstorage.ts';

const { url } = await clusterForFile();
const HOUR_MS = 3_600_000;
const LONG = `a:${'ü😀'.repeat(300)}`;
const KEYS = [
  'a',
  'a:b',
  'ab',
  'a/b c%?d',
  '',
  '..',
  'n\0l',
  '\ud800',
  '\ud801',
  `${LONG}:1`,
  `${LONG}2:1`,
  `a~circlet-sha256-${'0'.repeat(64)}`,
];

interface Arguments {
  readonly key: string;
  readonly keys: string[];
  readonly value: string | number | boolean | object;
  readonly hours: number;
}
type Calls<S> = Record<string, (store: S, given: Arguments) => unknown>;

let buckets = 0;
afterEach(() => void vi.useRealTimers());

/** Makes the same calls on the library's own store, and on one of two servers that share a bucket. */
async function expectSameResults<S>(
  ownOf: () => S,
  serverOf: (bucket: string) => S,
  calls: Calls<S>,
): Promise<void> {
  const sequences = fc.uniqueArray(fc.constantFrom(...KEYS), { minLength: 3, maxLength: 4 }).chain((keys) =>
    fc.array(
      fc.record({
        call: fc.constantFrom(...Object.keys(calls)),
        isFirst: fc.boolean(),
        key: fc.constantFrom(...keys),
        keys: fc.array(fc.constantFrom(...keys), { maxLength: 4 }),
        value: fc.constantFrom<Arguments['value'][]>('', 'Zürich\n', '\ufeff1', 0, false, { list: [null] }),
        hours: fc.nat(3),
      }),
      { minLength: 60, maxLength: 60 },
    ),
  );
  const samples = await fc.sample(fc.noBias(sequences), { seed: 1, numRuns: 15 });
  for (const [run, steps] of samples.entries()) {
    const bucket = `bucket-${buckets++}`;
    const [own, first, second] = [ownOf(), serverOf(bucket), serverOf(bucket)];
    for (const [at, { call, isFirst, ...given }] of steps.entries()) {
      const outcomeOn = (store: S) => Promise.allSettled([calls[call]?.(store, given)]);
      const where = { run, at, call };
      expect(where).toEqual(where);
      expect(await outcomeOn(isFirst ? first : second)).toEqual(await outcomeOn(own));
    }
  }
}

const hoursUntil = (date: Date | null | undefined) =>
  date && Math.round((new Date(date).getTime() - Date.now()) / HOUR_MS);

it.each([
  ['5', Keyv],
  ['6', Keyv6 as unknown as typeof Keyv],
])('Keyv %s gives the same results as with its own store', async (_version, Library) => {
  vi.useFakeTimers({ toFake: ['Date'] });
  await expectSameResults(
    () => new Library({ namespace: 'pages' }),
    (bucket) => new Library({ namespace: 'pages', store: new KeyvCirclet({ url, bucket }) }),
    {
      set: (keyv, { key, value, hours }) => keyv.set(key, value, hours * HOUR_MS),
      setMany: (keyv, { keys, hours }) =>
        keyv.setMany(keys.map((key, value) => ({ key, value, ttl: hours * HOUR_MS }))),
      setAtOnce: (keyv, { keys }) => Promise.all(keys.map((key, value) => keyv.set(key, value))),
      get: (keyv, { key }) => keyv.get(key),
      getMany: (keyv, { keys }) => keyv.getMany(keys),
      has: (keyv, { key }) => keyv.has(key),
      delete: (keyv, { key }) => keyv.delete(key),
      deleteMany: (keyv, { keys }) => keyv.deleteMany(keys),
      clear: (keyv) => keyv.clear(),
      wait: () => void vi.setSystemTime(Date.now() + HOUR_MS / 2 + 1),
      async iterate(keyv) {
        const all = new Map<string, unknown>();
        for await (const [key, value] of keyv.iterator!(undefined)) all.set(key, value);
        return all;
      },
    },
  );
});

it('unstorage gives the same results as with its memory driver', async () => {
  await expectSameResults<Storage>(
    createStorage,
    (bucket) => createStorage({ driver: circletDriver({ url, bucket, base: 'app' }) }),
    {
      setItem: (storage, { key, value }) => storage.setItem(key, value),
      setItems: (storage, { keys }) => storage.setItems(keys.map((key, value) => ({ key, value }))),
      setItemRaw: (storage, { key, hours }) => storage.setItemRaw(`raw${key}`, Buffer.of(255, hours)),
      setMeta: (storage, { key, hours }) => storage.setMeta(key, { hours }),
      getItem: (storage, { key }) => storage.getItem(key),
      getItems: (storage, { keys }) => storage.getItems(keys),
      getItemRaw: (storage, { key }) => storage.getItemRaw(`raw${key}`),
      getMeta: (storage, { key }) => storage.getMeta(key),
      hasItem: (storage, { key }) => storage.hasItem(key),
      getKeys: async (storage, { hours }) => (await storage.getKeys(['a', LONG][hours])).toSorted(),
      removeItem: (storage, { key, hours }) => storage.removeItem(key, { removeMeta: hours > 1 }),
      clear: (storage, { hours }) => storage.clear(['a', LONG][hours]),
    },
  );
});

it("the limiter's store gives the same results as express-rate-limit's MemoryStore", async () => {
  const begun = (store: MemoryStore | Hits): Store => {
    store.init({ windowMs: HOUR_MS + 500 } as Options);
    return store;
  };
  const hit = async (store: Store, key: string) => {
    const { totalHits, resetTime } = await store.increment(key);
    return [totalHits, hoursUntil(resetTime)];
  };
  await expectSameResults(
    () => begun(new MemoryStore()),
    (bucket) => begun(new Hits({ url, bucket, prefix: '' })),
    {
      increment: (store, { key }) => hit(store, key),
      incrementAtOnce: (store, { keys }) => Promise.all(keys.map((key) => hit(store, key))),
      decrementAtOnce: (store, { keys }) => Promise.all(keys.map(async (key) => await store.decrement(key))),
      // MemoryStore creates a counter of 0 when it decrements a missing one.
      get: async (store, { key }) => (await store.get!(key))?.totalHits ?? 0,
      reset: (store, { key, hours }) => (hours > 0 ? store.resetKey(key) : store.resetAll!()),
    },
  );
});

it("the session store gives the same results as express-session's MemoryStore", async () => {
  const call = (store: session.Store, method: string, ...given: unknown[]) =>
    promisify(Reflect.get(store, method)).apply(store, given);
  const dataOf = ({ value, hours }: Arguments) => ({
    value,
    cookie: Object.assign(new session.Cookie(), {
      maxAge: [null, -HOUR_MS, HOUR_MS, 48 * HOUR_MS][hours],
      httpOnly: Boolean(value),
    }),
  });
  const inHours = (data: session.SessionData | null | undefined) => {
    if (!data) return undefined;
    const { expires, originalMaxAge: ms } = data.cookie;
    return {
      ...data,
      cookie: Object.assign(data.cookie, {
        expires: hoursUntil(expires),
        originalMaxAge: ms && Math.round(ms / HOUR_MS),
      }),
    };
  };
  await expectSameResults<session.Store>(
    () => new session.MemoryStore(),
    (bucket) => new Sessions({ url, bucket }),
    {
      set: (store, given) => call(store, 'set', given.key, dataOf(given)),
      touch: (store, given) => call(store, 'touch', given.key, dataOf(given)),
      async view(store, { key, hours }) {
        const loaded = await call(store, 'load', key);
        if (!loaded) return;
        if (hours > 1) loaded.cookie.maxAge = hours * HOUR_MS;
        await call(store, 'touch', key, loaded.touch());
      },
      get: async (store, { key }) => inHours(await call(store, 'get', key)),
      all: async (store) =>
        new Map(
          Object.entries<session.SessionData>(await call(store, 'all')).map(([id, data]) => [
            id,
            inHours(data),
          ]),
        ),
      length: (store) => call(store, 'length'),
      end: (store, { key, hours }) => (hours > 0 ? call(store, 'destroy', key) : call(store, 'clear')),
    },
  );
});

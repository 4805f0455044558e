import type { Bucket } from 'circlet/client';
import type { Driver, TransactionOptions } from 'unstorage';
import { checked, newestTexts, type StoreOptions, ttlSecondsOf } from './options.ts';

export type DriverOptions = StoreOptions & {
  /** The lifetime in seconds of items that are set without a `ttl`. */
  readonly ttl?: number | undefined;
};

/** A driver for unstorage: `createStorage({ driver: circletDriver({ url }) })`. */
export function circletDriver(driverOptions: DriverOptions): Driver<never, Bucket<string>> {
  const { ttl: defaultTtl, ...options } = checked('circletDriver', driverOptions, ['ttl']);
  const items = newestTexts(options, 'unstorage');
  const ttlOf = ({ ttl = defaultTtl }: TransactionOptions = {}) => ({
    ttlSeconds: ttl ? ttlSecondsOf(ttl * 1000) : (ttl as number | undefined),
  });
  return {
    name: 'circlet',
    flags: { ttl: true },
    getInstance: () => items,
    hasItem: (key) => items.has(key),
    getItem: async (key) => (await items.get(key)) ?? null,
    async getItems(wanted) {
      const found = await items.getMany(wanted.map(({ key }) => key));
      return wanted.map(({ key }) => ({ key, value: found.get(key) ?? null }));
    },
    async getMeta(key) {
      const ttl = (await items.getEntry(key))?.ttlSeconds;
      return ttl === undefined ? {} : { ttl };
    },
    setItem: (key, value, given) => items.set(key, value, ttlOf(given)),
    setItems: (all) => items.setMany(all.map((item) => [item.key, item.value, ttlOf(item.options)])),
    removeItem: async (key) => void (await items.delete(key)),
    async getKeys(prefix) {
      const keys: string[] = [];
      for await (const key of items.keys({ prefix })) keys.push(key);
      return keys;
    },
    clear: async (prefix) => void (await items.deleteAll(prefix ? { prefix } : {})),
  };
}

export default circletDriver;

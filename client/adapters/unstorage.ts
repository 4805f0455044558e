import type { Bucket } from '@circlet/client/index.ts';
import type { Driver, TransactionOptions } from 'unstorage';
import { Items, type NewItem } from './cache/items.ts';
import { Watcher } from './cache/watcher.ts';
import { checked, clientOf, type StoreOptions, ttlSecondsOf, type WithWrapper } from './options.ts';

export type DriverOptions = StoreOptions & {
  /** The lifetime in seconds of items that are set without a `ttl`. */
  readonly ttl?: number | undefined;
  /** Precedes each key, with a colon, so that several drivers can share a bucket. */
  readonly base?: string | undefined;
  /** Ignored. Nitro passes its whole entry, which names the driver. */
  readonly driver?: string | undefined;
};

/** A driver for unstorage: `createStorage({ driver: circletDriver({ url }) })`. */
export function circletDriver(options: WithWrapper<DriverOptions>): Driver<never, Bucket<string>>;
export function circletDriver(options: DriverOptions): Driver<never, Bucket<string>>;
export function circletDriver(driverOptions: WithWrapper<DriverOptions>): Driver<never, Bucket<string>> {
  const {
    ttl: defaultTtl,
    base,
    driver: _driver,
    ...options
  } = checked('circletDriver', driverOptions as DriverOptions, ['ttl', 'base', 'driver']);
  const client = clientOf(options);
  const bucket = options.bucket ?? 'unstorage';
  const root = base ? `${base.replace(/:$/, '')}:` : '';
  const items = new Items(client, bucket);
  const watchers = new Set<Watcher>();
  const itemOf = (key: string, value: string, { ttl = defaultTtl }: TransactionOptions = {}): NewItem => ({
    key: root + key,
    value,
    ttlSeconds: ttl ? ttlSecondsOf(ttl * 1000) : (ttl as number | undefined),
  });
  const reported = async (key: string, value: string | undefined, write: Promise<unknown>): Promise<void> => {
    await Promise.all([write, ...Array.from(watchers, (each) => each.reportOwn(root + key, value, write))]);
  };
  const unwatch = (watcher: Watcher): void => {
    watcher.stop();
    watchers.delete(watcher);
  };
  return {
    name: 'circlet',
    flags: { ttl: true },
    getInstance: () => items.texts,
    hasItem: (key) => items.has(root + key),
    getItem: async (key) => (await items.get(root + key))?.value ?? null,
    async getItems(wanted) {
      const values = await items.getMany(wanted.map(({ key }) => root + key));
      return wanted.map(({ key }, at) => ({ key, value: values[at] ?? null }));
    },
    async getMeta(key) {
      const ttl = (await items.get(root + key))?.ttlSeconds;
      return ttl === undefined ? {} : { ttl };
    },
    setItem: (key, value, given) => reported(key, value, items.set([itemOf(key, value, given)])),
    setItems: (all) => items.set(all.map((item) => itemOf(item.key, item.value, item.options))),
    removeItem: (key) => reported(key, undefined, items.delete(root + key)),
    async getKeys(prefix) {
      const keys: string[] = [];
      for await (const batch of items.keys(root + (prefix ?? ''))) keys.push(...batch);
      return keys.map((key) => key.slice(root.length));
    },
    clear: (prefix) => items.clear(root + (prefix ?? '')),
    async watch(listener) {
      const watcher = new Watcher(client, bucket, root, listener);
      watchers.add(watcher);
      await watcher.ready;
      return () => unwatch(watcher);
    },
    dispose: () => watchers.forEach(unwatch),
  };
}

export default circletDriver;

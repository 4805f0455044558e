import { promisify } from 'node:util';
import { connect } from 'circlet/client';
import type { SessionData } from 'express-session';
import { CircletStore as RateLimitStore } from '../../client/adapters/express-rate-limit.ts';
import { CircletStore as SessionStore } from '../../client/adapters/express-session.ts';
import { KeyvCirclet } from '../../client/adapters/keyv.ts';
import { circletDriver } from '../../client/adapters/unstorage.ts';
import { range } from '../../client/testing/helpers.ts';
import { type Command, type Driver, start } from './driver.ts';
import { type Store, TTL_STEP } from './plain-variable.ts';

/** The clients and adapters as stores for `PlainVariable`, all with their default options. */

export interface Place {
  readonly urls: readonly string[];
  readonly bucket: keyof typeof BUCKETS;
}

export const BUCKETS = {
  plain: {},
  lww: { reconcile: 'lww' },
  expiring: { ttlSeconds: 50 * TTL_STEP },
} as const;

const defaultTtlOf = (bucket: Place['bucket']): number | undefined =>
  bucket === 'expiring' ? BUCKETS.expiring.ttlSeconds : undefined;

export function clientStore(driver: Driver, { urls, bucket }: Place, atomic = false): Store {
  const client = crypto.randomUUID();
  const call = (op: Command['op'], key: string, given?: Partial<Command>): Promise<unknown> =>
    start(driver, { op, client, urls, token: 'unused', bucket, key, atomic, ...given }).done;
  return {
    defaultTtl: defaultTtlOf(bucket),
    // Without a merge, so that siblings are an error.
    get: (key) => call('get', key),
    ttl: (key) => call('ttl', key),
    set: (key, { value, ttl }) => call('set', key, { value, ...(ttl && { ttl }) }),
    add: (key, number) => call('add', key, { value: [number], merge: bucket !== 'lww' }),
    rewrite: (key) => call('rewrite', key),
    touch: (key, ttl) => call('touch', key, { ttl }),
    delete: (key) => call('delete', key),
  };
}

/** The JavaScript client's calls for many keys. */
export function batchStore({ urls, bucket }: Place): Store {
  const keys = connect({ url: urls }).bucket<number[]>(bucket);
  return {
    defaultTtl: defaultTtlOf(bucket),
    get: async (key) => (await keys.getMany([key])).get(key),
    ttl: async (key) => (await keys.getEntry(key))?.ttlSeconds,
    set: (key, { value, ttl }) => keys.setMany([[key, value, { ttlSeconds: ttl }]]),
    delete: (key) => keys.deleteMany([key]),
  };
}

/** Batches in which the coordinator reads for the client: puts with `replace`, and touches. */
export function rawBatchStore(place: Place): Store {
  const { raw } = connect({ url: place.urls });
  const { bucket } = place;
  const run = async (operation: Parameters<typeof raw.batch>[0][number]): Promise<void> => {
    const [result] = await raw.batch([operation]);
    if (result instanceof Error && result.code !== 'not_found') throw result;
  };
  return {
    ...batchStore(place),
    set: (key, { value, ttl }) =>
      run({ op: 'put', bucket, key, value: JSON.stringify(value), ttlSeconds: ttl, replace: true }),
    touch: (key, ttlSeconds) => run({ op: 'touch', bucket, key, ttlSeconds }),
  };
}

const parsed = (text: unknown): unknown => (typeof text === 'string' ? JSON.parse(text) : undefined);

export function keyvStore({ urls, bucket }: Place): Store {
  const store = new KeyvCirclet({ url: urls, bucket });
  return {
    get: async (key) => parsed(await store.get(key)),
    set: (key, { value, ttl }) => store.set(key, JSON.stringify(value), ttl && ttl * 1_000),
    delete: (key) => store.delete(key),
  };
}

export function unstorageStore({ urls, bucket }: Place): Store {
  const driver = circletDriver({ url: urls, bucket });
  return {
    defaultTtl: defaultTtlOf(bucket),
    get: async (key) => parsed(await driver.getItem(key)),
    ttl: async (key) => (await driver.getMeta?.(key, {}))?.ttl,
    set: async (key, { value, ttl }) => await driver.setItem?.(key, JSON.stringify(value), { ttl }),
    delete: async (key) => await driver.removeItem?.(key, {}),
  };
}

export function sessionStore({ urls, bucket }: Place): Store {
  const store = new SessionStore({ url: urls, bucket });
  const sessionOf = (value: number[], ttl: number | undefined): SessionData =>
    ({ value, cookie: { expires: ttl && new Date(Date.now() + ttl * 1_000) } }) as unknown as SessionData;
  return {
    get: async (key) => ((await promisify(store.get.bind(store))(key)) as { value?: unknown } | null)?.value,
    set: (key, { value, ttl }) => promisify(store.set.bind(store))(key, sessionOf(value, ttl)),
    delete: (key) => promisify(store.destroy.bind(store))(key),
  };
}

/** A count of n stands for the list of the first n numbers. */
export function rateLimitStore({ urls, bucket }: Place): Store {
  const store = new RateLimitStore({ url: urls, bucket, prefix: '' });
  store.init({ windowMs: 3_600_000 });
  return {
    get: (key) => store.get(key).then((found) => found && range(found.totalHits)),
    add: async (key) => range((await store.increment(key)).totalHits),
    delete: (key) => store.resetKey(key),
  };
}

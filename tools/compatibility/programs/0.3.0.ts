// Wrappers and test doubles, written against the types of 0.3.0.
import { type AtomicBucket, type Circlet, connect, type ConnectOptions, type Lock } from 'circlet/client';
import { CircletStore as HitStore } from 'circlet/express-rate-limit';
import { CircletStore as SessionStore } from 'circlet/express-session';
import { KeyvCirclet } from 'circlet/keyv';
import unstorageDriver from 'circlet/unstorage';

export type Url = Parameters<typeof connect>[0]['url'];

export const withDeadline = (options: Parameters<typeof connect>[0]): Circlet =>
  connect({ ...options, deadlineMs: options.deadlineMs ?? 2_000 });

export const open: (options: ConnectOptions) => Circlet = connect;

type Expected = Parameters<AtomicBucket<number>['compareAndDelete']>[1];
export const tagOf = (expected: Expected): string => expected.etag;

export function logged<T>(keys: AtomicBucket<T>, log: (etag: string | undefined) => void): AtomicBucket<T> {
  return {
    ...keys,
    compareAndSet(key, expected, value, options) {
      log(expected?.etag);
      return keys.compareAndSet(key, expected, value, options);
    },
    compareAndDelete(key, { etag }) {
      log(etag);
      return keys.compareAndDelete(key, { etag });
    },
  };
}

export class FakeKeys implements Pick<AtomicBucket<number>, 'compareAndDelete'> {
  compareAndDelete(_key: string, expected: { readonly etag: string }): Promise<boolean> {
    return Promise.resolve(expected.etag === '"1"');
  }
}

/** Lends a client to a module, which must not close it. */
const borrow = (client: Circlet) => ({
  bucket: client.bucket.bind(client),
  atomic: client.atomic.bind(client),
  raw: client.raw,
  close: () => undefined,
});

export function storesOf(real: Circlet): unknown[] {
  const client = borrow(real);
  return [
    new KeyvCirclet({ client }),
    new HitStore({ client, prefix: 'login:' }),
    new SessionStore({ client, ttlSeconds: 60 }),
    unstorageDriver({ client, ttl: 60 }),
  ];
}

const lock = {
  token: 1n,
  signal: new AbortController().signal,
  renew: () => Promise.resolve(),
  release: () => Promise.resolve(true),
  [Symbol.asyncDispose]: () => Promise.resolve(),
};

// The releases contradict each other in the rest. 0.4.0.ts has the programs that win.

// @ts-expect-error -- Programs of 0.4.0 call `setValue` on a `Lock`.
export const fakeLock: Lock = lock;

// @ts-expect-error -- Programs of 0.4.0 call `transact` on a `Circlet`.
export const borrowed = (client: Circlet): Circlet => borrow(client);

// @ts-expect-error -- Programs of 0.4.0 call `holder` on an `AtomicBucket`.
export const fakeKeys = (keys: Omit<AtomicBucket<number>, 'holder'>): AtomicBucket<number> => keys;

// @ts-expect-error -- Programs of 0.4.0 leave `url` out of this type.
export const complete = (options: Parameters<typeof connect>[0]): ConnectOptions => options;

// Wrappers and test doubles, written against the types of 0.4.0. The doubles name every member, so a new required one fails.
import {
  type AtomicBucket,
  type Bucket,
  type Circlet,
  type Committed,
  connect,
  type ConnectOptions,
  type Entry,
  type ExpectedVersion,
  type Lock,
  type LockHolder,
  type Patched,
  type RawClient,
  type Transaction,
  type TransactionAttempt,
  type Transport,
} from 'circlet/client';
import { CircletStore, type SessionStoreOptions } from 'circlet/express-session';
import { KeyvCirclet } from 'circlet/keyv';
import unstorageDriver from 'circlet/unstorage';

function unused(): never {
  throw new Error('The test does not expect this call.');
}

export const rename = (lock: Lock): Promise<void> => lock.setValue('new');
export const holderOf = (keys: AtomicBucket<number>): Promise<LockHolder | undefined> => keys.holder('k');
export const read = (client: Circlet, keys: AtomicBucket<number>): Promise<number | undefined> =>
  client.transact((tx) => tx.get(keys, 'k'));

const open = (...args: Parameters<typeof connect>): Circlet => connect(...args);
export const clients = (options?: Partial<ConnectOptions>): Circlet[] => [
  open(),
  open({ deadlineMs: 2_000 }),
  connect(options),
];
export const fakeConnect: typeof connect = (options) => connect({ ...options, retry: false });
export const factories: (() => Circlet)[] = [connect];

export const byRevision: Parameters<AtomicBucket<number>['compareAndSet']>[1] = { revision: 1n };

export function logged<T>(keys: AtomicBucket<T>, log: (version: string) => void): AtomicBucket<T> {
  return {
    ...keys,
    compareAndSet: (key, expected: ExpectedVersion | undefined, value) =>
      keys.compareAndSet(key, expected, value),
    compareAndDelete(key, expected, options) {
      log('etag' in expected ? expected.etag : `${expected.revision}`);
      return keys.compareAndDelete(key, expected, options);
    },
  };
}

export class ShortSessions extends CircletStore {
  constructor(options: ConstructorParameters<typeof CircletStore>[0]) {
    super({ ...options, ttlSeconds: 60 });
  }
}

export const clientIn = (options: SessionStoreOptions): Circlet =>
  'client' in options ? options.client : connect(options);
export const driverOf: typeof unstorageDriver = (options) => unstorageDriver({ ...options, ttl: 60 });

export const fakeEntry: Entry<number> = {
  value: 1,
  etag: '"1"',
  revision: 1n,
  ttlSeconds: undefined,
  expiresAt: undefined,
};
export const fakePatched: Patched = { ...fakeEntry, counter: 1 };
export const fakeHolder: LockHolder = { token: 1n, value: '' };
export const fakeCommitted: Committed = { etag: '"1"', revision: 1n, counter: () => 1 };
export const fakeTransport: Transport = { send: unused };

export class FakeLock implements Lock {
  readonly token = 1n;
  readonly signal: AbortSignal = new AbortController().signal;
  renew = unused;
  setValue = unused;
  release = unused;
  [Symbol.asyncDispose] = unused;
}

function calls<Name extends string>(...names: Name[]): Record<Name, typeof unused> {
  return Object.fromEntries(names.map((name) => [name, unused])) as Record<Name, typeof unused>;
}

const ofBothKinds = {
  name: 'b',
  ...calls(
    'get',
    'getEntry',
    'has',
    'set',
    'update',
    'touch',
    'delete',
    'keys',
    'entries',
    'watch',
    'mirror',
  ),
  ...calls('getMany', 'setMany', 'deleteMany', 'deleteAll'),
};
export const fakeBucket: Bucket<number> = ofBothKinds;
export const fakeKeys: AtomicBucket<number> = {
  ...ofBothKinds,
  ...calls('create', 'compareAndSet', 'compareAndDelete', 'increment', 'incrementEntry', 'patch', 'take'),
  ...calls('lock', 'withLock', 'holder', 'watchHolder'),
};

const steps = calls('check', 'checkExists', 'checkLock', 'set', 'create', 'delete', 'increment', 'patch');
export const fakeTransaction: Transaction = { ...steps, commit: unused };
export const fakeAttempt: TransactionAttempt = { ...steps, get: unused };

const raw: RawClient = {
  ...calls('get', 'put', 'delete', 'touch', 'patch', 'batch', 'keyPage', 'watch', 'request'),
  ...calls('buckets', 'getBucket', 'setBucket', 'updateBucket', 'usage', 'cluster', 'nodes', 'locate'),
};
export const fakeClient: Circlet = {
  raw,
  ...calls('bucket', 'atomic', 'close', 'transaction', 'transact', 'snapshot'),
};
export const cache: KeyvCirclet = new KeyvCirclet({
  client: {
    raw,
    bucket: unused,
    atomic: unused,
    close: unused,
    transaction: unused,
    transact: unused,
    snapshot: unused,
  },
});

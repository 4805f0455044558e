import type { Change, UNCHANGED } from '../change.ts';
import type { StandardSchema } from '../codec.ts';
import type { DeleteAllOptions } from '../delete-all.ts';
import type { Disposal } from '../disposal.ts';
import type {
  EntriesOptions,
  EntryToSet,
  Expiry,
  Listed,
  ListOptions,
  LockHolder,
  PatchOperation,
  QuorumOptions,
  RequestOptions,
  TtlOptions,
  ValueEntry,
} from '../types.ts';
import type { KeyChange, Mirror, MirrorOptions, WatchOptions } from '../watch/types.ts';

export interface AtomicBucketOptions<T> {
  /** How values are stored: `json` by default. `increment` and `patch` need JSON. */
  readonly format?: 'json' | 'text' | 'bytes' | undefined;
  /**
   * Checks every value that is read or written whole. It does not see the result of `increment` or `patch`, so with a schema,
   * `patch` and the increment of a field do not create a key.
   */
  readonly schema?: StandardSchema<T> | undefined;
  /** The TTL of writes and touches that name none. */
  readonly ttlSeconds?: number | undefined;
  readonly timeoutMs?: number | undefined;
  readonly deadlineMs?: number | undefined;
}

/** Identifies one change of an atomic key. */
export interface Version {
  readonly etag: string;
  /** Grows with every change of the key, also across a delete. It can exceed 2^53. */
  readonly revision: bigint;
}

/** The version that a key must have. If both fields are there, the ETag decides. */
export type ExpectedVersion = Pick<Version, 'etag'> | Pick<Version, 'revision'>;

/** An `ExpectedVersion` whose `etag` a wrapper can read, with or without testing for it first. */
// oxlint-disable-next-line typescript/no-explicit-any -- any other type of an optional field includes undefined
type Expected = Pick<Version, 'etag'> | (Pick<Version, 'revision'> & { readonly etag?: any });

export interface Entry<T> extends Version, ValueEntry<T> {}

export interface Patched extends Version, Expiry {
  /** The result of the first increment, if there is one. */
  readonly counter: number | undefined;
}

export interface AtomicDeleteOptions extends RequestOptions {
  /**
   * Makes all calls with this key one write, for ten minutes. The client's own retries need none: pass it to
   * repeat a call whose outcome was unknown, or a job that crashed.
   */
  readonly idempotencyKey?: string | undefined;
  /** The number of this write. With it, `idempotencyKey` identifies the writer instead of the write. */
  readonly sequence?: number | undefined;
}

/** For `increment` and `patch`, `ttlSeconds` applies only if they create the key, or with `keepTtl` if it has no expiry. */
export interface AtomicWriteOptions extends AtomicDeleteOptions, TtlOptions {}

export interface AtomicTouchOptions extends RequestOptions, Pick<PatchOptions, 'ifMatch' | 'ifRevision'> {
  /** The new lifetime, from now. 0 removes the expiry. It is required unless the handle has one. */
  readonly ttlSeconds?: number | undefined;
}

export interface UpdateOptions extends RequestOptions, TtlOptions {
  /** How often to call `change` before the update fails with `contention`: 100 by default. */
  readonly attempts?: number | undefined;
}

export interface IncrementOptions extends AtomicWriteOptions {
  /** The name of a field, or the names of nested fields. Without it, the value itself is the counter. */
  readonly path?: string | readonly string[] | undefined;
  /** A result below `min` or above `max` fails with `out_of_range`, and changes nothing. */
  readonly min?: number | undefined;
  readonly max?: number | undefined;
}

export interface PatchOptions extends AtomicWriteOptions {
  /** An ETag, or `*` for any value. If it does not match, the patch fails with `precondition_failed`. */
  readonly ifMatch?: string | undefined;
  /** Instead of `ifMatch`: the revision that the value must have. */
  readonly ifRevision?: bigint | undefined;
}

export interface LockOptions extends RequestOptions {
  /** The length of the lease, 15 by default. Others wait this long for the lock of an owner that crashed. */
  readonly ttlSeconds?: number | undefined;
  /** How long to wait for another owner, or for an outage to end. 0 tries once. The default is no limit. */
  readonly waitMs?: number | undefined;
  /** With `false`, the lease is not renewed in the background. */
  readonly renew?: boolean | undefined;
  /** Text that `holder` shows to others, such as an address: at most 3,000 bytes of UTF-8. */
  readonly value?: string | undefined;
  /** Ends the wait for the lock, and cuts short the release of `withLock`. It does not end a lock that is held. */
  readonly signal?: AbortSignal | undefined;
}

/** With `await using`, the end of the block releases the lock, and throws `lock_lost` if it may have been lost. */
export interface Lock extends Disposal {
  /** The fencing token: every later owner of this lock has a higher one. Renewals do not change it. */
  readonly token: bigint;
  /** Aborts with `lock_lost` when the lease may have ended, and with `lock_released` on release. */
  readonly signal: AbortSignal;
  /** Extends the lease now. Throws the reason of `signal` if the lock is no longer held. */
  renew(): Promise<void>;
  /** Changes the lock's value, and extends the lease. If the request fails, the next renewal sets the value. */
  setValue(value: string): Promise<void>;
  /** Returns false if the lock had expired or was taken. It never removes another owner's lock. */
  release(): Promise<boolean>;
}

/**
 * The atomic keys of one bucket. Every call on a key is linearizable, and needs a majority of the key's owners.
 * A client runs its writes of one key in the order of their calls, but lets consecutive increments overlap.
 */
export interface AtomicBucket<T> {
  readonly name: string;
  /**
   * Undefined when the key is missing, deleted or expired.
   *
   * @example
   * ```ts
   * const stock = circlet.atomic<number>('stock');
   * const count = (await stock.get('tea')) ?? 0;
   * ```
   */
  get(key: string, options?: RequestOptions): Promise<T | undefined>;
  /** The value with its expiry, and with its version for `compareAndSet`. */
  getEntry(key: string, options?: RequestOptions): Promise<Entry<T> | undefined>;
  /** Whether the key has a value. It downloads none. */
  has(key: string, options?: RequestOptions): Promise<boolean>;
  /**
   * Creates or replaces the value, and returns its version.
   *
   * @example
   * ```ts
   * await circlet.atomic<string>('codes').set('ada', '493817', { ttlSeconds: 600 });
   * ```
   */
  set(key: string, value: T, options?: AtomicWriteOptions): Promise<Version>;
  /**
   * Stores the value if the key has none. Otherwise it returns undefined.
   *
   * @example
   * ```ts
   * const logins = circlet.atomic<string>('logins');
   * if ((await logins.create('ada', 'user-17')) === undefined) console.log('The login is taken.');
   * ```
   */
  create(key: string, value: T, options?: AtomicWriteOptions): Promise<Version | undefined>;
  /**
   * Stores the value if the key still has the expected version, or is still missing if `expected` is undefined.
   * Otherwise it returns undefined. The value keeps its expiry, unless the call or the handle names a TTL.
   *
   * @example
   * ```ts
   * const pages = circlet.atomic<string>('pages');
   * const entry = await pages.getEntry('home');
   * const version = await pages.compareAndSet('home', entry, 'Welcome!');
   * if (version === undefined) console.log('Someone else has changed the page.');
   * ```
   */
  compareAndSet(
    key: string,
    expected: Expected | undefined,
    value: T,
    options?: AtomicWriteOptions,
  ): Promise<Version | undefined>;
  /**
   * Replaces the value with the result of `change`, and returns that. If another client writes in between, it
   * backs off and calls `change` again. `change` must not wait for a write of the same key. The value keeps its expiry,
   * unless the call or the handle names a TTL.
   *
   * @example
   * ```ts
   * const scores = circlet.atomic<number>('scores');
   * const best = await scores.update('ada', (score = 0) => Math.max(score, 42));
   * ```
   */
  update(
    key: string,
    change: (current: T | undefined) => T | Promise<T>,
    options?: UpdateOptions,
  ): Promise<T>;
  /** If `change` returns `UNCHANGED`, this writes nothing and returns the current value. */
  update(
    key: string,
    change: Change<T, T | typeof UNCHANGED>,
    options?: UpdateOptions,
  ): Promise<T | undefined>;
  /** Both handles have these two forms, so that TypeScript can call `update` on a handle of either kind. */
  update(key: string, change: Change<T, T>, options?: RequestOptions & TtlOptions): Promise<T>;
  update(
    key: string,
    change: Change<T, T | typeof UNCHANGED>,
    options?: RequestOptions & TtlOptions,
  ): Promise<T | undefined>;
  /**
   * Adds `by`, 1 by default, to an integer and returns the sum. A missing key or field counts as 0.
   *
   * @example
   * ```ts
   * const stock = circlet.atomic<number>('stock');
   * const left = await stock.increment('tea', -1, { min: 0 }); // throws `out_of_range` if none is left
   * ```
   */
  increment(key: string, by?: number, options?: IncrementOptions): Promise<number>;
  /** Like `increment`, but returns the sum as `value`, with the key's version and expiry. */
  incrementEntry(key: string, by?: number, options?: IncrementOptions): Promise<Entry<number>>;
  /** Applies all operations to the JSON value, or none. */
  patch(key: string, operations: readonly PatchOperation[], options?: PatchOptions): Promise<Patched>;
  /** Gives the value a new lifetime, and returns whether the key had one. Its version stays the same. */
  touch(key: string, options?: AtomicTouchOptions): Promise<boolean>;
  /** Returns whether the key had a value, or undefined if the token lacks the right `read`. */
  delete(key: string, options?: AtomicDeleteOptions): Promise<boolean | undefined>;
  /** Deletes the key and returns its value, or undefined if it has none. Of several clients, one gets the value. */
  take(key: string, options?: Omit<UpdateOptions, keyof TtlOptions>): Promise<T | undefined>;
  /** Deletes the key if it still has the expected version, and returns whether it did. */
  compareAndDelete(key: string, expected: Expected, options?: AtomicDeleteOptions): Promise<boolean>;
  /**
   * The live keys, in the order of their UTF-8 bytes. This is not a snapshot.
   *
   * @example
   * ```ts
   * for await (const key of circlet.atomic('orders').keys({ prefix: '2026/', limit: 100 })) console.log(key);
   * ```
   */
  keys(options?: ListOptions): AsyncGenerator<string, void, undefined>;
  /** Like `keys`, with the values, which come in the same responses. Each `[key, value]` also has the fields of its entry. */
  entries(options?: EntriesOptions): AsyncGenerator<Listed<Entry<T>>, void, undefined>;
  /**
   * The present state of a key, a prefix or the bucket, and then its changes, which may repeat or skip states. It
   * reconnects by itself, and ends on its signal.
   *
   * @example
   * ```ts
   * for await (const change of circlet.atomic<boolean>('flags').watch({ prefix: 'shop/' })) {
   *   if (change.type === 'set') console.log(change.key, change.value);
   * }
   * ```
   */
  watch(options?: WatchOptions): AsyncGenerator<KeyChange<T, Entry<T>>, void, undefined>;
  /**
   * A local map of the keys that follows their changes. It resolves once it has all of them.
   *
   * @example
   * ```ts
   * const flags = await circlet.atomic<boolean>('flags').mirror();
   * const isOpen = flags.get('shop/open') ?? false; // sends no request
   * ```
   */
  mirror(options?: MirrorOptions<T, Entry<T>>): Promise<Mirror<T>>;
  /** The values of the keys that exist, read in batches. This is not a snapshot. Throws a BatchError if any key fails. */
  getMany(keys: Iterable<string>, options?: RequestOptions): Promise<Map<string, T>>;
  /** A request for each key, not a transaction. Throws a BatchError if any key fails. */
  setMany(entries: Iterable<EntryToSet<T>>, options?: RequestOptions & TtlOptions): Promise<void>;
  /** In batches, not a transaction. Throws a BatchError if any key fails. */
  deleteMany(keys: Iterable<string>, options?: RequestOptions): Promise<void>;
  /** Deletes every key, or those with the prefix, and returns their number. It throws at the first batch in which a key fails. */
  deleteAll(options?: Omit<DeleteAllOptions, keyof QuorumOptions>): Promise<number>;
  /**
   * Waits for its turn, and holds the key as a lock until `release`. The lock is not reentrant.
   *
   * @example
   * ```ts
   * await using lock = await circlet.atomic('locks').lock('report', { waitMs: 5000 });
   * console.log('fencing token', lock.token);
   * ```
   */
  lock(key: string, options?: LockOptions): Promise<Lock>;
  /**
   * Holds the lock while `work` runs. Throws `lock_lost` if the lease may have ended before `work` did.
   *
   * @example
   * ```ts
   * await circlet.atomic('locks').withLock('report', async (lock) => {
   *   // The write fails if another process has got the lock meanwhile.
   *   await circlet.transaction().checkLock(lock).set(circlet.atomic('reports'), 'daily', 'done').commit();
   * });
   * ```
   */
  withLock<R>(key: string, work: (lock: Lock) => R | Promise<R>, options?: LockOptions): Promise<R>;
  /** Who holds the lock, or undefined if nobody does. It needs only the right `read`. */
  holder(key: string, options?: RequestOptions): Promise<LockHolder | undefined>;
  /**
   * The present holder, and then each change of the holder or its value, which may skip states. After its first result,
   * it waits through an outage. It ends on its signal.
   */
  watchHolder(
    key: string,
    options?: Omit<RequestOptions, 'deadlineMs'>,
  ): AsyncGenerator<LockHolder | undefined, void, undefined>;
}

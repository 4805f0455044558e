import type {
  AtomicBucket,
  AtomicDeleteOptions,
  Entry,
  IncrementOptions,
  Lock,
  Version,
} from '../atomic/types.ts';
import type { PatchOperation, RequestOptions, TtlOptions } from '../types.ts';

/** A handle from `circlet.atomic()`, whatever the type of its values. */
export type AnyAtomicBucket = Pick<AtomicBucket<unknown>, 'name' | 'getEntry'>;

/**
 * The steps of a transaction. Each names a handle of the same client, whose format, schema and TTL apply. A step sends
 * nothing. The writes of a key leave what they would leave one after another. Checks are about the state before the
 * transaction, wherever they stand.
 */
export interface TransactionSteps {
  /** Requires that the key still has this version, or has no value if `expected` is undefined. */
  check(
    bucket: AnyAtomicBucket,
    key: string,
    expected: Pick<Version, 'etag'> | Pick<Version, 'revision'> | undefined,
  ): this;
  checkExists(bucket: AnyAtomicBucket, key: string): this;
  /** Requires that the lock is still held. Otherwise the transaction fails with `lock_lost`. */
  checkLock(lock: Lock): this;
  /** The same for a lock that another process holds, by its fencing token. */
  checkLock(bucket: AnyAtomicBucket, key: string, token: bigint): this;
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- without V, a value could widen T
  set<T, V extends T = T>(bucket: AtomicBucket<T>, key: string, value: V, options?: TtlOptions): this;
  /** Like `set`, and requires that the key has no value. */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- without V, a value could widen T
  create<T, V extends T = T>(bucket: AtomicBucket<T>, key: string, value: V, options?: TtlOptions): this;
  delete(bucket: AnyAtomicBucket, key: string): this;
  /** Adds `by`, 1 by default. A result beyond `min` or `max` fails the transaction with `out_of_range`. */
  increment(
    bucket: AnyAtomicBucket,
    key: string,
    by?: number,
    options?: Pick<IncrementOptions, 'path' | 'min' | 'max'> & TtlOptions,
  ): this;
  patch(
    bucket: AnyAtomicBucket,
    key: string,
    operations: readonly PatchOperation[],
    options?: TtlOptions,
  ): this;
}

export interface Transaction extends TransactionSteps {
  /** Applies all steps at one moment, or none. Throws a TransactionError if one of them is refused. */
  commit(options?: CommitOptions): Promise<Committed>;
}

/** An `idempotencyKey` is remembered by the first key that the transaction writes, so a repeat must keep its order. */
export type CommitOptions = AtomicDeleteOptions;

export interface Committed {
  /** The version of every key that was written. Both are undefined if the transaction only checked. */
  readonly etag: string | undefined;
  readonly revision: bigint | undefined;
  /** The result of the key's first increment, if it had one. */
  counter(bucket: AnyAtomicBucket, key: string): number | undefined;
}

/** One run of the function that was given to `transact`. */
export interface TransactionAttempt extends TransactionSteps {
  /**
   * Reads the key, and requires that it is unchanged at the commit. It sees this attempt's own `set` and `delete`.
   * The commit holds the key even if it is only read, so read a key that many share, such as a price, through its handle.
   */
  get<T>(bucket: AtomicBucket<T>, key: string): Promise<T | undefined>;
}

export interface TransactOptions extends RequestOptions {
  /** How often to run the function before the call fails with `contention`: 100 by default. */
  readonly attempts?: number | undefined;
}

export type SnapshotKey = readonly [bucket: AnyAtomicBucket, key: string];

/** An entry for each key, with the type of its bucket. */
export type Snapshot<Keys extends readonly SnapshotKey[]> = {
  -readonly [At in keyof Keys]: Keys[At] extends readonly [AtomicBucket<infer T>, string]
    ? Entry<T> | undefined
    : Entry<unknown> | undefined;
};

/** The calls of a client that cover up to 64 atomic keys in any buckets. */
export interface Transactions {
  /**
   * Begins a list of steps. Nothing is sent until its `commit`.
   *
   * @example
   * ```ts
   * const accounts = circlet.atomic<number>('accounts');
   * await circlet
   *   .transaction()
   *   .increment(accounts, 'ada', -10, { min: 0 })
   *   .increment(accounts, 'bob', 10)
   *   .commit();
   * ```
   */
  transaction(): Transaction;
  /**
   * Runs `work`, commits its steps, and returns its result. If a key that it read has changed meanwhile, it runs again,
   * so it must have no other effects. Its result or error counts only if all that it read was true at one moment.
   *
   * @example
   * ```ts
   * const accounts = circlet.atomic<number>('accounts');
   * await circlet.transact(async (tx) => {
   *   const balance = (await tx.get(accounts, 'ada')) ?? 0;
   *   tx.delete(accounts, 'ada').increment(accounts, 'bob', balance);
   * });
   * ```
   */
  transact<R>(work: (tx: TransactionAttempt) => R | Promise<R>, options?: TransactOptions): Promise<R>;
  /**
   * Reads the keys at one moment. A key without a value gives undefined.
   *
   * @example
   * ```ts
   * const accounts = circlet.atomic<number>('accounts');
   * const [ada, bob] = await circlet.snapshot([
   *   [accounts, 'ada'],
   *   [accounts, 'bob'],
   * ]);
   * const total = (ada?.value ?? 0) + (bob?.value ?? 0);
   * ```
   */
  snapshot<Keys extends readonly SnapshotKey[] | []>(
    keys: Keys,
    options?: RequestOptions,
  ): Promise<Snapshot<Keys>>;
}

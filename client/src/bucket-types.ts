import type { Change, UNCHANGED } from './change.ts';
import type { StandardSchema } from './codec.ts';
import type { DeleteAllOptions } from './delete-all.ts';
import type {
  CallOptions,
  EntriesOptions,
  EntryToSet,
  Listed,
  ListOptions,
  QuorumOptions,
  Replicas,
  RequestOptions,
  TtlOptions,
  ValueEntry,
} from './types.ts';
import type { KeyChange, Mirror, MirrorOptions, WatchOptions } from './watch/types.ts';

/**
 * Makes one value of concurrent ones. `values` holds at least one, oldest first by the coordinators' clocks. `deleted` says that
 * a delete was concurrent with them; return undefined to let it win. Beside `update`, it must keep the changes of every value:
 * while a key's owners are down, the newest can be one that `update` made from no value.
 */
export type Merge<T> = (
  values: T[],
  conflict: { readonly key: string; readonly deleted: boolean },
) => T | undefined | Promise<T | undefined>;

export interface BucketOptions<T> extends QuorumOptions {
  /** How values are stored: `json` by default. */
  readonly format?: 'json' | 'text' | 'bytes' | undefined;
  /** Checks every value that is read or written. */
  readonly schema?: StandardSchema<T> | undefined;
  /** Without it, reading a key with concurrent values that differ throws a ConflictError. */
  readonly merge?: Merge<T> | undefined;
  /** The TTL of writes and touches that name none. */
  readonly ttlSeconds?: number | undefined;
  readonly timeoutMs?: number | undefined;
  readonly deadlineMs?: number | undefined;
}

export interface WriteOptions extends CallOptions, TtlOptions {}

export interface TouchOptions extends CallOptions {
  /** The new lifetime, from now. 0 removes the expiry. It is required unless the handle has one. */
  readonly ttlSeconds?: number | undefined;
}

export interface KeysOptions extends ListOptions {
  /** The replicas to query for each key: `quorum` by default, so that acknowledged writes are listed. */
  readonly r?: Replicas | undefined;
}

/** The values of one bucket. A client runs its writes of one key in the order of their calls. */
export interface Bucket<T> {
  readonly name: string;
  /**
   * Undefined when the key is missing, deleted or expired.
   *
   * @example
   * ```ts
   * const themes = circlet.bucket<string>('themes');
   * const theme = (await themes.get('ada')) ?? 'light';
   * ```
   */
  get(key: string, options?: CallOptions): Promise<T | undefined>;
  /** The value with its expiry. A merged value has that of the sibling that expires last. */
  getEntry(key: string, options?: CallOptions): Promise<ValueEntry<T> | undefined>;
  /** Whether the key has a value. It downloads none, unless `merge` has to decide between siblings. */
  has(key: string, options?: CallOptions): Promise<boolean>;
  /**
   * Replaces what is there, including concurrent values and values that cannot be decoded.
   *
   * @example
   * ```ts
   * const sessions = circlet.bucket<{ user: string }>('sessions');
   * await sessions.set('f3a9', { user: 'ada' }, { ttlSeconds: 3600 });
   * ```
   */
  set(key: string, value: T, options?: WriteOptions): Promise<void>;
  /**
   * Reads the value, calls `change` once, and stores and returns its result, with the old content type, metadata and
   * expiry. This is not compare-and-set: when two clients update a key at once, both results are kept and go to `merge`.
   * `change` must not wait for a write of the same key.
   *
   * @example
   * ```ts
   * const tags = circlet.bucket<string[]>('tags', { merge: (lists) => [...new Set(lists.flat())] });
   * await tags.update('ada', (list = []) => [...list, 'cake']);
   * ```
   */
  update(key: string, change: (current: T | undefined) => T | Promise<T>, options?: WriteOptions): Promise<T>;
  /** If `change` returns `UNCHANGED`, this writes nothing and returns the current value. */
  update(
    key: string,
    change: Change<T, T | typeof UNCHANGED>,
    options?: WriteOptions,
  ): Promise<T | undefined>;
  /** Both handles have these two forms, so that TypeScript can call `update` on a handle of either kind. */
  update(key: string, change: Change<T, T>, options?: RequestOptions & TtlOptions): Promise<T>;
  update(
    key: string,
    change: Change<T, T | typeof UNCHANGED>,
    options?: RequestOptions & TtlOptions,
  ): Promise<T | undefined>;
  /** Gives the value a new lifetime, and returns whether the key had one. It never undoes a concurrent write or delete. */
  touch(key: string, options?: TouchOptions): Promise<boolean>;
  /**
   * Returns whether the key had a value. Two clients that delete it at once can both get true.
   *
   * @example
   * ```ts
   * const existed = await circlet.bucket('sessions').delete('f3a9');
   * ```
   */
  delete(key: string, options?: CallOptions): Promise<boolean>;
  /**
   * The live keys, in the order of their UTF-8 bytes. It throws rather than skip keys whose replicas are down.
   *
   * @example
   * ```ts
   * for await (const key of circlet.bucket('orders').keys({ prefix: '2026/', limit: 100 })) console.log(key);
   * ```
   */
  keys(options?: KeysOptions): AsyncGenerator<string, void, undefined>;
  /** Like `keys`, with the values, which come in the same responses. Each `[key, value]` also has the fields of its entry. */
  entries(options?: KeysOptions & EntriesOptions): AsyncGenerator<Listed<ValueEntry<T>>, void, undefined>;
  /**
   * The present state of a key, a prefix or the bucket, and then its changes, which may repeat or skip states. It
   * reconnects by itself, and ends on its signal.
   *
   * @example
   * ```ts
   * const tags = circlet.bucket<string[]>('tags', { merge: (lists) => [...new Set(lists.flat())] });
   * for await (const change of tags.watch({ prefix: 'shop/' })) {
   *   if (change.type === 'set') console.log(change.key, change.value);
   * }
   * ```
   */
  watch(options?: WatchOptions): AsyncGenerator<KeyChange<T>, void, undefined>;
  /**
   * A local map of the keys that follows their changes. It resolves once it has all of them.
   *
   * @example
   * ```ts
   * const tags = await circlet.bucket<string[]>('tags', { merge: (lists) => [...new Set(lists.flat())] }).mirror();
   * const ofAda = tags.get('ada') ?? []; // sends no request
   * ```
   */
  mirror(options?: MirrorOptions<T>): Promise<Mirror<T>>;
  /** The values of the keys that exist. Throws a BatchError if any key fails. */
  getMany(keys: Iterable<string>, options?: CallOptions): Promise<Map<string, T>>;
  /** Not atomic. Throws a BatchError if any key fails. */
  setMany(entries: Iterable<EntryToSet<T>>, options?: WriteOptions): Promise<void>;
  /** Not atomic. Throws a BatchError if any key fails. */
  deleteMany(keys: Iterable<string>, options?: CallOptions): Promise<void>;
  /**
   * Deletes every key, or those with the prefix, and returns their number. Not atomic. It throws at the first batch in which a
   * key fails, and when the listing is incomplete.
   */
  deleteAll(options?: DeleteAllOptions): Promise<number>;
}

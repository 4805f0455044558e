import { Codec, type StandardSchema } from './codec.ts';
import { deleteAll, type DeleteAllOptions } from './delete-all.ts';
import {
  asCircletError,
  BatchError,
  CircletError,
  ConflictError,
  invalidParameter,
  ValueError,
  withOutcome,
} from './errors.ts';
import { contextMissing } from './writes/blind.ts';
import type { KeyQueue } from './writes/key-queue.ts';
import { BATCH_OPERATIONS_MAX } from './limits.ts';
import { listKeys } from './list-keys.ts';
import { checkName, keyPath } from './names.ts';
import { withDefaults } from './query.ts';
import { beforeWrite, type RawClient } from './raw.ts';
import { abortable } from './transport/abort.ts';
import type { RetryPolicy } from './transport/retry.ts';
import { type Session, type Write } from './session.ts';
import type { CallOptions, ListOptions, QuorumOptions, ReadResult, Replicas, Sibling } from './types.ts';

/**
 * Makes one value of concurrent ones. `values` holds at least one, in no meaningful order. `deleted` says that a delete was
 * concurrent with them; return undefined to let it win.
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
  /** Without it, reading a key with concurrent values throws a ConflictError. */
  readonly merge?: Merge<T> | undefined;
  /** The TTL of writes that name none. */
  readonly ttlSeconds?: number | undefined;
  readonly timeoutMs?: number | undefined;
  readonly deadlineMs?: number | undefined;
}

export interface WriteOptions extends CallOptions {
  /** The value expires this long after the write. 0 keeps it for ever, even if the bucket has a TTL. */
  readonly ttlSeconds?: number | undefined;
}

export interface KeysOptions extends ListOptions {
  /** The replicas to query for each key: `quorum` by default, so that acknowledged writes are listed. */
  readonly r?: Replicas | undefined;
}

/** The values of one bucket. A client runs its writes of one key in the order of their calls. */
export interface Bucket<T> {
  readonly name: string;
  /** Undefined when the key is missing, deleted or expired. */
  get(key: string, options?: CallOptions): Promise<T | undefined>;
  /** Replaces what is there, including concurrent values and values that cannot be decoded. */
  set(key: string, value: T, options?: WriteOptions): Promise<void>;
  /**
   * Reads the value, calls `change` once, and stores and returns its result, with the old content type and metadata.
   * This is not compare-and-set: when two clients
   * update a key at once, both results are kept and go to `merge`. `change` must not wait for a write of the same key.
   */
  update(key: string, change: (current: T | undefined) => T | Promise<T>, options?: WriteOptions): Promise<T>;
  /** Succeeds also when the key is missing. */
  delete(key: string, options?: CallOptions): Promise<void>;
  /** The live keys, in the order of their UTF-8 bytes. It throws rather than skip keys whose replicas are down. */
  keys(options?: KeysOptions): AsyncGenerator<string, void, undefined>;
  /** The values of the keys that exist. Throws a BatchError if any key fails. */
  getMany(keys: Iterable<string>, options?: CallOptions): Promise<Map<string, T>>;
  /** Not atomic. Throws a BatchError if any key fails. */
  setMany(entries: Iterable<readonly [string, T]>, options?: WriteOptions): Promise<void>;
  /** Not atomic. Throws a BatchError if any key fails. */
  deleteMany(keys: Iterable<string>, options?: CallOptions): Promise<void>;
  /**
   * Deletes every key, or those with the prefix, and returns their number. Not atomic. It throws at the first batch in which a
   * key fails, and when the listing is incomplete.
   */
  deleteAll(options?: DeleteAllOptions): Promise<number>;
}

/** What all buckets of a client share. */
export interface ClientParts {
  readonly raw: RawClient;
  readonly session: Session;
  readonly queue: KeyQueue;
  readonly retry: RetryPolicy;
}

/** What to store, or undefined to delete the key. The content type is that of the format by default. */
type Content = (Pick<Sibling, 'value'> & Partial<Pick<Sibling, 'contentType' | 'meta'>>) | undefined;

/** A key holds at most 1,280 siblings and a response shows hundreds, so more rounds mean that writers keep adding some. */
const ROUNDS_MAX = 16;

export class BucketHandle<T> implements Bucket<T> {
  readonly name: string;
  readonly #client: ClientParts;
  readonly #options: BucketOptions<T>;
  readonly #codec: Codec<T>;

  constructor(client: ClientParts, name: string, options: BucketOptions<T>) {
    checkName('bucket', name);
    this.name = name;
    this.#client = client;
    this.#options = options;
    this.#codec = new Codec(options.format, options.schema);
  }

  async get(key: string, options: CallOptions = {}): Promise<T | undefined> {
    const read = await this.#client.session.read(this.name, key, withDefaults(this.#options, options));
    return await this.#resolveComplete(key, read, options);
  }

  async set(key: string, value: T, given: WriteOptions = {}): Promise<void> {
    const options = withDefaults(this.#options, given);
    const bytes = beforeWrite(() => this.#encode(key, value));
    await this.#enqueueWrite([key], options, async () => {
      await abortable(this.#codec.verify(bytes, { bucket: this.name, key }), options.signal);
      await this.#replace(key, options, () => ({ value: bytes }), 'readForSet');
    });
  }

  async update(
    key: string,
    change: (current: T | undefined) => T | Promise<T>,
    given: WriteOptions = {},
  ): Promise<T> {
    const options = withDefaults(this.#options, given);
    if (typeof change !== 'function')
      throw withOutcome(
        invalidParameter(
          'update() takes a function from the current value to the new one. To store a value, use set().',
        ),
        'none',
      );
    let updated: T | undefined;
    const contentFor = async (read: ReadResult): Promise<Content> => {
      if (read.omitted > 0 && this.#options.merge === undefined) throw this.#incomplete(read);
      const current = await this.#resolve(key, read);
      // Some siblings are not shown yet: store the merge of these to make room, and call `change` in a later round.
      if (read.omitted > 0)
        return current === undefined ? undefined : await this.#successorOf(read, key, current);
      updated = await change(current);
      if (updated === undefined)
        throw new ValueError(
          'The function given to update() returned undefined. Return the new value, or use delete() to remove the key.',
          { bucket: this.name, key },
        );
      return await this.#successorOf(read, key, updated);
    };
    await this.#enqueueWrite([key], options, () => this.#replace(key, options, contentFor));
    return updated as T;
  }

  async delete(key: string, given: CallOptions = {}): Promise<void> {
    const options = withDefaults(this.#options, given);
    await this.#enqueueWrite([key], options, () => this.#replace(key, options, () => undefined));
  }

  keys(given: KeysOptions = {}): AsyncGenerator<string, void, undefined> {
    const options = { ...withDefaults(this.#options, given), r: given.r ?? 'quorum' };
    return listKeys(this.#client.raw, this.#client.retry, this.name, options);
  }

  async getMany(keys: Iterable<string>, options: CallOptions = {}): Promise<Map<string, T>> {
    const unique = distinct(keys);
    const reads = await this.#client.session.readMany(
      this.name,
      unique,
      withDefaults(this.#options, options),
    );
    const values = new Map<string, T>();
    const errors = new Map<string, CircletError>();
    for (const [at, key] of unique.entries()) {
      const read = reads[at] as ReadResult | CircletError;
      const value =
        read instanceof CircletError
          ? read
          : await this.#resolveComplete(key, read, options).catch(asCircletError);
      if (value instanceof CircletError) errors.set(key, value);
      else if (value !== undefined) values.set(key, value);
    }
    if (errors.size > 0) throw new BatchError(this.name, unique.length, errors, values);
    return values;
  }

  async setMany(entries: Iterable<readonly [string, T]>, given: WriteOptions = {}): Promise<void> {
    const options = withDefaults(this.#options, given);
    const contents = beforeWrite(() => {
      const pairs = typeof entries?.[Symbol.iterator] === 'function' ? [...entries] : undefined;
      if (pairs?.every((pair) => Array.isArray(pair)) !== true)
        throw invalidParameter(
          'setMany takes a Map or [key, value] pairs. For an object, use Object.entries().',
        );
      return new Map(pairs.map(([key, value]) => [key, { value: this.#encode(key, value) }]));
    });
    await this.#enqueueWrite([...contents.keys()], options, async () => {
      for (const [key, { value }] of contents)
        await abortable(this.#codec.verify(value, { bucket: this.name, key }), options.signal);
      await this.#replaceMany(contents, options);
    });
  }

  async deleteMany(keys: Iterable<string>, given: CallOptions = {}): Promise<void> {
    const options = withDefaults(this.#options, given);
    const unique = beforeWrite(() => distinct(keys));
    const contents = new Map(unique.map((key) => [key, undefined]));
    await this.#enqueueWrite(unique, options, () => this.#replaceMany(contents, options));
  }

  async deleteAll(options?: DeleteAllOptions): Promise<number> {
    return await deleteAll(this, options);
  }

  /** Runs a write after the client's earlier writes of these keys. An error without an outcome came before any write. */
  async #enqueueWrite(
    keys: readonly string[],
    { signal }: CallOptions,
    write: () => Promise<void>,
  ): Promise<void> {
    try {
      const paths = keys.map((key) => keyPath(this.name, key));
      await this.#client.queue.run(paths, signal, write);
    } catch (error) {
      throw error instanceof CircletError ? withOutcome(error, error.outcome ?? 'none') : error;
    }
  }

  /** Reads the key and writes over what the read showed. It repeats this until a read has shown all siblings. */
  async #replace(
    key: string,
    options: WriteOptions,
    contentFor: (read: ReadResult) => Content | Promise<Content>,
    readMethod: 'read' | 'readForSet' = 'read',
  ): Promise<void> {
    const { session } = this.#client;
    for (let round = 1; ; round++) {
      try {
        const read = await session[readMethod](this.name, key, options);
        if (round === ROUNDS_MAX && read.omitted > 0) throw this.#incomplete(read);
        const write = this.#writeOver(
          key,
          read,
          await abortable(Promise.resolve(contentFor(read)), options.signal),
          options,
        );
        if (write !== undefined) await session.write(write, options);
        if (read.omitted === 0) return;
      } catch (error) {
        throw round > 1 ? withOutcome(error, 'unknown') : error;
      }
    }
  }

  async #replaceMany(contents: ReadonlyMap<string, Content>, options: WriteOptions): Promise<void> {
    const { session } = this.#client;
    const all = [...contents.keys()];
    const errors = new Map<string, CircletError>();
    // One request's worth at a time keeps each read close to its write, and few old values in memory.
    for (let start = 0; start < all.length; start += BATCH_OPERATIONS_MAX) {
      const keys = all.slice(start, start + BATCH_OPERATIONS_MAX);
      const reads = await session.readMany(this.name, keys, options);
      const writes: Write[] = [];
      for (const [at, key] of keys.entries()) {
        const read = reads[at] as ReadResult | CircletError;
        const content = contents.get(key);
        const readMethod = content === undefined ? 'read' : 'readForSet';
        const needsOwnRead =
          read instanceof CircletError
            ? readMethod === 'readForSet' && session.mayDegradeToOne(read, options)
            : read.omitted > 0;
        try {
          if (needsOwnRead) {
            await this.#replace(key, options, () => content, readMethod);
            continue;
          }
          if (read instanceof CircletError) throw read;
          const write = this.#writeOver(key, read, content, options);
          if (write !== undefined) writes.push(write);
        } catch (thrown) {
          const error = asCircletError(thrown);
          errors.set(key, withOutcome(error, error.outcome ?? 'none'));
        }
      }
      for (const [key, error] of await session.writeMany(writes, options)) errors.set(key, error);
    }
    if (errors.size > 0) throw new BatchError(this.name, all.length, errors, new Map());
  }

  /** The write that replaces what was read. Undefined when there is nothing to delete. */
  #writeOver(key: string, read: ReadResult, content: Content, options: WriteOptions): Write | undefined {
    const { context } = read;
    if (context === undefined && read.siblings.length > 0) throw contextMissing(read);
    const target = { bucket: this.name, key, context };
    // A key that reads as missing but has a context may hide values, behind a reconciler for example.
    if (content === undefined) return context === undefined ? undefined : { op: 'delete', ...target };
    const ttlSeconds = options.ttlSeconds ?? this.#options.ttlSeconds;
    return { op: 'put', ...target, contentType: this.#codec.contentType, ...content, ttlSeconds };
  }

  async #resolveComplete(key: string, read: ReadResult, { signal }: CallOptions): Promise<T | undefined> {
    if (read.omitted > 0) throw this.#incomplete(read);
    return await abortable(this.#resolve(key, read), signal);
  }

  /** The one value that the siblings stand for. */
  async #resolve(key: string, { siblings, traceId, conflict }: ReadResult): Promise<T | undefined> {
    const at = { bucket: this.name, key, traceId };
    const values: T[] = [];
    for (const { value, deleted } of siblings) if (!deleted) values.push(await this.#codec.decode(value, at));
    if (siblings.length === 1 || values.length === 0) return values[0];
    const deleted = values.length < siblings.length;
    const { merge } = this.#options;
    if (merge === undefined) throw new ConflictError(at, values, deleted, conflict);
    const merged = await merge(values, { key, deleted });
    // A forgotten `return` must not make a key look missing, and then be overwritten.
    if (merged === undefined && !deleted)
      throw invalidParameter(
        `The merge function of bucket ${JSON.stringify(this.name)} returned undefined, but no delete was among the writes.`,
      );
    return merged;
  }

  #incomplete({ siblings, omitted, traceId }: ReadResult): CircletError {
    return new CircletError(
      `A key in bucket ${JSON.stringify(this.name)} has ${siblings.length + omitted} concurrent values, and a response holds only ${siblings.length}. ` +
        'Combine them with update() and a merge function, or replace them with set().',
      { code: 'incomplete_siblings', traceId },
    );
  }

  #encode(key: string, value: T): Uint8Array {
    return this.#codec.encode(value, { bucket: this.name, key });
  }

  /** The content for a value that was made from what was read. It keeps the type and metadata of the newest sibling. */
  async #successorOf({ siblings }: ReadResult, key: string, value: T): Promise<Content> {
    const at = { bucket: this.name, key };
    const live = siblings.filter(({ deleted }) => !deleted);
    const bytes = this.#codec.encode(
      value,
      at,
      live.map((each) => each.value),
    );
    await this.#codec.verify(bytes, at);
    const newest = live
      .toSorted((a, b) => Date.parse(a.lastModified ?? '') - Date.parse(b.lastModified ?? ''))
      .at(-1);
    return { value: bytes, ...(newest && { contentType: newest.contentType, meta: newest.meta }) };
  }
}

function distinct(keys: Iterable<string>): string[] {
  // A string is iterable too, and would name one key for each of its characters.
  if (typeof keys === 'string' || typeof keys?.[Symbol.iterator] !== 'function')
    throw invalidParameter('The keys must be an array or another iterable of strings.');
  return [...new Set(keys)];
}

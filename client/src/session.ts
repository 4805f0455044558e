import { asCircletError, CircletError } from './errors.ts';
import type { SendOptions } from './transport/call.ts';
import { keyPath } from './names.ts';
import { withDefaults } from './query.ts';
import type { InnerRawClient } from './raw.ts';
import type { Presence } from './responses.ts';
import { RecentMap } from './writes/recent.ts';
import type { BatchDelete, BatchPut, CallOptions, ReadResult, WriteResult } from './types.ts';

const KEYS_MAX = 1_000;
const BUCKETS_MAX = 1_000;

/** Replicas converge long before this. An old context only adds ways for a read to fail. */
const REMEMBER_MS = 5 * 60_000;
const WARN_EVERY_MS = 60_000;

export type Write = BatchPut | BatchDelete;

/**
 * Read-your-writes for one client. It remembers the contexts of its latest writes and sends them with its reads, so a replica
 * that missed a write cannot hide it, whatever the quorums are.
 */
export class Session {
  readonly #raw: InnerRawClient;
  readonly #defaults: CallOptions;
  readonly #written = new RecentMap<{ readonly context: string; readonly atMs: number }>(KEYS_MAX);
  readonly #lastWriteWins = new RecentMap<true>(BUCKETS_MAX);
  #warnedAtMs = 0;

  constructor(raw: InnerRawClient, defaults: CallOptions) {
    this.#raw = raw;
    this.#defaults = defaults;
  }

  read(bucket: string, key: string, options: CallOptions & SendOptions): Promise<ReadResult> {
    return this.#withContext(bucket, key, (context) => this.#raw.get(bucket, key, { ...options, context }));
  }

  probe(bucket: string, key: string, options: CallOptions & SendOptions): Promise<Presence> {
    return this.#withContext(bucket, key, (context) => this.#raw.probe(bucket, key, { ...options, context }));
  }

  /** Returns whether a read failed although a replica replied, and the caller has not insisted on the others. */
  mayReadOne({ problem }: CircletError, options: CallOptions): boolean {
    return problem?.ownersDown === true && (problem.got ?? 0) > 0 && !this.#insistsOnOwners(options);
  }

  /** Whether the response to this client's latest put said that the bucket is `lww`. */
  wasLastWriteWins(bucket: string): boolean {
    return this.#lastWriteWins.get(bucket) === true;
  }

  /**
   * Reads before a `set`. It settles for one owner's reply if the others are down, so that new keys can still be
   * written. A value that the read has missed becomes a sibling.
   */
  readForSet(bucket: string, key: string, options: CallOptions): Promise<ReadResult> {
    const isFinal = (error: CircletError): boolean => this.maySettleForOne(error, options);
    return this.#readOrAskOne(bucket, key, { ...options, isFinal });
  }

  /** Reads before an `update` with a `merge`. If all owners are down, the key counts as missing, and a later read merges. */
  async readForMerge(bucket: string, key: string, options: CallOptions): Promise<ReadResult> {
    const isFinal = (error: CircletError): boolean =>
      error.problem?.ownersDown === true && this.#mayGoOn(error, options);
    try {
      return await this.#readOrAskOne(bucket, key, { ...options, isFinal });
    } catch (thrown) {
      const error = asCircletError(thrown);
      if (!isFinal(error)) throw error;
      return { siblings: [], omitted: 0, context: undefined, etag: undefined, traceId: error.traceId };
    }
  }

  /** Returns whether `readForSet` may succeed where a plain read has failed with this error. */
  maySetDespite(error: CircletError, options: CallOptions): boolean {
    return isStale(error) || this.maySettleForOne(error, options);
  }

  /** Returns whether a read failed although an owner replied, and a write may go on without the others. */
  maySettleForOne(error: CircletError, options: CallOptions): boolean {
    return this.#mayGoOn(error, options) && (error.problem?.got ?? 0) > 0;
  }

  /** Silence is not absence: only owners that are down may be left out, and only if the caller has not insisted on them. */
  #mayGoOn({ problem }: CircletError, options: CallOptions): boolean {
    // An `lww` bucket would lose a value that the read has missed, which only `set` intends.
    if (problem?.ownersDown !== true && problem?.reason !== 'lww_owners_down') return false;
    const { pw = 0 } = withDefaults(this.#defaults, options);
    // A write that needs more owners than have replied would be retried until they return.
    const ownersToWrite = pw === 'one' ? 1 : pw;
    const canWrite = typeof ownersToWrite === 'number' && ownersToWrite <= (problem.got ?? 0);
    return canWrite && !this.#insistsOnOwners(options);
  }

  #insistsOnOwners(options: CallOptions): boolean {
    const { r, pr, sloppy } = withDefaults(this.#defaults, options);
    return r !== undefined || pr !== undefined || sloppy === false;
  }

  async #readOrAskOne(bucket: string, key: string, options: CallOptions & SendOptions): Promise<ReadResult> {
    try {
      return await this.#readEvenIfStale(bucket, key, options);
    } catch (error) {
      const failure = asCircletError(error);
      if (options.isFinal?.(failure) !== true || !this.maySettleForOne(failure, options)) throw error;
      return { ...(await this.#readEvenIfStale(bucket, key, { ...options, r: 1 })), degraded: true };
    }
  }

  /** After one retry, it does without this client's last write, which a restore of the cluster may have undone. */
  async #readEvenIfStale(
    bucket: string,
    key: string,
    options: CallOptions & SendOptions,
  ): Promise<ReadResult> {
    let staleReads = 0;
    const isFinal = (error: CircletError): boolean =>
      isStale(error) ? ++staleReads > 1 : options.isFinal?.(error) === true;
    try {
      return await this.read(bucket, key, { ...options, isFinal });
    } catch (error) {
      if (!isStale(error)) throw error;
      return await this.read(bucket, key, options);
    }
  }

  async readMany(
    bucket: string,
    keys: readonly string[],
    options: CallOptions & SendOptions,
  ): Promise<(ReadResult | CircletError)[]> {
    const gets = keys.map((key) => ({
      op: 'get' as const,
      bucket,
      key,
      context: this.#contextOf(bucket, key),
    }));
    const results = await this.#raw.batch(gets, options);
    for (const [at, { key, context }] of gets.entries()) {
      const result = results[at] as ReadResult | CircletError;
      // A single get has room for more siblings than a batch has.
      const again =
        result instanceof CircletError
          ? context !== undefined && this.#recover(bucket, key, result)
          : result.omitted > 0;
      if (again) results[at] = await this.read(bucket, key, options).catch(asCircletError);
    }
    return results;
  }

  async write(write: Write, options: CallOptions): Promise<WriteResult> {
    const { bucket, key, context } = write;
    const result =
      write.op === 'put'
        ? await this.#raw.put(bucket, key, write.value, {
            ...options,
            context,
            contentType: write.contentType,
            meta: write.meta,
            ttlSeconds: write.ttlSeconds,
            keepTtl: write.keepTtl,
          })
        : await this.#raw.delete(bucket, key, { ...options, context });
    this.#remember(write, result);
    return result;
  }

  /** Returns the result or the error of each write, by key. */
  async writeMany(
    writes: readonly Write[],
    options: CallOptions,
  ): Promise<Map<string, WriteResult | CircletError>> {
    const results = new Map<string, WriteResult | CircletError>();
    for (const [at, result] of (await this.#raw.batch(writes, options)).entries()) {
      const write = writes[at] as Write;
      results.set(write.key, result);
      if (!(result instanceof CircletError)) this.#remember(write, result);
    }
    return results;
  }

  async #withContext<T>(bucket: string, key: string, read: (context?: string) => Promise<T>): Promise<T> {
    const context = this.#contextOf(bucket, key);
    try {
      return await read(context);
    } catch (error) {
      if (context === undefined || !this.#recover(bucket, key, error)) throw error;
      return await read();
    }
  }

  #remember({ op, bucket, key }: Write, { context, lastWriteWins, warning }: WriteResult): void {
    // `set` and `update` have no result that could carry this.
    if (warning?.includes('bucket_ttl') === true && Date.now() - this.#warnedAtMs > WARN_EVERY_MS) {
      this.#warnedAtMs = Date.now();
      // oxlint-disable-next-line no-console
      console.warn(`circlet: a put in bucket ${JSON.stringify(bucket)} got the warning ${warning}`);
    }
    if (context !== undefined) this.#written.set(keyPath(bucket, key), { context, atMs: Date.now() });
    if (lastWriteWins) this.#lastWriteWins.set(bucket, true);
    else if (op === 'put') this.#lastWriteWins.delete(bucket);
  }

  #contextOf(bucket: string, key: string): string | undefined {
    const written = this.#written.get(keyPath(bucket, key));
    return written !== undefined && Date.now() - written.atMs < REMEMBER_MS ? written.context : undefined;
  }

  /**
   * Drops a context that made a read fail, and says whether to read again at once. An invalid context means that the cluster
   * or its signing key was replaced. Stale replicas are reported once; after that the key is readable again.
   */
  #recover(bucket: string, key: string, error: unknown): boolean {
    const code = error instanceof CircletError ? error.code : undefined;
    if (code === 'invalid_context' || code === 'stale_replicas') this.#written.delete(keyPath(bucket, key));
    return code === 'invalid_context';
  }
}

function isStale(error: unknown): boolean {
  return error instanceof CircletError && error.code === 'stale_replicas';
}

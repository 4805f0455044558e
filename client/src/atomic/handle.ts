import { Codec } from '../codec.ts';
import { CircletError, invalidParameter, ValueError, withOutcome } from '../errors.ts';
import { listKeys } from '../list-keys.ts';
import { checkName } from '../names.ts';
import { patchBody, type InnerRawClient } from '../raw.ts';
import { abortable } from '../transport/abort.ts';
import { pause, type RetryPolicy } from '../transport/retry.ts';
import type { KeyPageOptions, PatchOperation, RawPutOptions, RequestOptions } from '../types.ts';
import { AtomicKey, type Stored } from './atomic-key.ts';
import { backoffMs } from './backoff.ts';
import type { Lanes } from './lanes.ts';
import type { Lease } from './lease.ts';
import { acquire } from './lock.ts';
import type {
  AtomicBucket,
  AtomicBucketOptions,
  AtomicDeleteOptions,
  AtomicWriteOptions,
  Entry,
  IncrementOptions,
  Lock,
  LockOptions,
  PatchOptions,
  UpdateOptions,
  Version,
} from './types.ts';

/** What all atomic buckets of a client share. */
export interface AtomicParts {
  readonly raw: InnerRawClient;
  readonly retry: RetryPolicy;
  readonly lanes: Lanes;
}

const UPDATE_ATTEMPTS = 100;

/** What is behind each entry that `getEntry` returned, so that `compareAndSet` keeps what the entry does not show. */
const sources = new WeakMap<object, Stored>();

export class AtomicHandle<T> implements AtomicBucket<T> {
  readonly name: string;
  readonly #client: AtomicParts;
  readonly #options: AtomicBucketOptions<T>;
  readonly #codec: Codec<T>;

  constructor(client: AtomicParts, name: string, options: AtomicBucketOptions<T>) {
    checkName('bucket of atomic keys', name);
    this.name = name;
    this.#client = client;
    this.#options = options;
    this.#codec = new Codec(options.format, options.schema);
  }

  async get(key: string, options?: RequestOptions): Promise<T | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  async getEntry(key: string, options: RequestOptions = {}): Promise<Entry<T> | undefined> {
    const found = await this.#key(key).read(this.#withTimeout(options));
    if (found === undefined) return undefined;
    const { etag, revision, ttlSeconds } = found;
    const entry = {
      etag,
      revision,
      value: await abortable(this.#decode(key, found), options.signal),
      ttlSeconds,
    };
    sources.set(entry, found);
    return entry;
  }

  set(key: string, value: T, options: AtomicWriteOptions = {}): Promise<Version> {
    return this.#write(key, (target) => {
      const bytes = this.#codec.encode(value, target);
      return this.#client.lanes.exclusive(target.path, options.signal, async () => {
        await abortable(this.#codec.verify(bytes, target), options.signal);
        return await target.put(bytes, this.#forWrite(options));
      });
    });
  }

  create(key: string, value: T, options?: AtomicWriteOptions): Promise<Version | undefined> {
    return this.compareAndSet(key, undefined, value, options);
  }

  compareAndSet(
    key: string,
    expected: Pick<Version, 'etag'> | undefined,
    value: T,
    options: AtomicWriteOptions = {},
  ): Promise<Version | undefined> {
    return this.#write(key, (target) => {
      const etag = expected === undefined ? undefined : etagOf(expected);
      const source = expected && sources.get(expected);
      const bytes = this.#codec.encode(value, target, source && [source.value]);
      return this.#client.lanes.exclusive(target.path, options.signal, () =>
        this.#swap(target, etag, bytes, { ...options, ...labelsOf(source) }),
      );
    });
  }

  update(
    key: string,
    change: (current: T | undefined) => T | Promise<T>,
    { attempts = UPDATE_ATTEMPTS, ...options }: UpdateOptions = {},
  ): Promise<T> {
    return this.#write(key, (target) => {
      if (typeof change !== 'function')
        throw invalidParameter(
          'update() takes a function from the current value to the new one. To store a value, use set().',
        );
      if (!(attempts >= 1)) throw invalidParameter('attempts must be at least 1.');
      return this.#client.lanes.exclusive(target.path, options.signal, async () => {
        for (let attempt = 1; ; attempt++) {
          const current = await target.read(this.#withTimeout(options));
          const changed = async (): Promise<T> => await change(current && (await this.#decode(key, current)));
          const updated = await abortable(changed(), options.signal);
          if (updated === undefined)
            throw new ValueError(
              'The function given to update() returned undefined. Return the new value, or throw to leave the key as it is.',
              target,
            );
          const bytes = this.#codec.encode(updated, target, current && [current.value]);
          if (await this.#swap(target, current?.etag, bytes, { ...options, ...labelsOf(current) }))
            return updated;
          if (attempt >= attempts)
            throw new CircletError(
              `Other clients changed a key in bucket ${JSON.stringify(this.name)} during each of ${attempt} attempts to update it. increment() and patch() do not contend.`,
              { code: 'contention', retryable: true },
            );
          await pause(backoffMs(attempt), options.signal);
        }
      });
    });
  }

  increment(key: string, by = 1, { path, min, max, ...options }: IncrementOptions = {}): Promise<number> {
    return this.#write(key, async (target) => {
      if (!Number.isSafeInteger(by))
        throw invalidParameter('The amount must be a safe integer, as in increment(key, 1, options).');
      const operations = this.#snapshot([
        { op: 'increment', path: typeof path === 'string' ? [path] : path, by, min, max },
      ]);
      // The caller's own writer id may have only one request in flight.
      const turn = options.sequence === undefined ? 'shared' : 'exclusive';
      const { counter } = await this.#client.lanes[turn](target.path, options.signal, () =>
        target.patch(operations, this.#forWrite(options)),
      );
      if (counter !== undefined) return counter;
      throw new CircletError('The response to an increment has no counter.', {
        code: 'unexpected_response',
        outcome: 'unknown',
      });
    });
  }

  patch(
    key: string,
    given: readonly PatchOperation[],
    options: PatchOptions = {},
  ): Promise<Version & { readonly counter: number | undefined }> {
    return this.#write(key, (target) => {
      const operations = this.#snapshot(given);
      return this.#client.lanes.exclusive(target.path, options.signal, () =>
        target.patch(operations, this.#forWrite(options)),
      );
    });
  }

  async delete(key: string, options: AtomicDeleteOptions = {}): Promise<void> {
    await this.#write(key, (target) => this.#delete(target, undefined, options));
  }

  compareAndDelete(
    key: string,
    expected: Pick<Version, 'etag'>,
    options: AtomicDeleteOptions = {},
  ): Promise<boolean> {
    return this.#write(key, (target) => this.#delete(target, etagOf(expected), options));
  }

  keys(options: KeyPageOptions = {}): AsyncGenerator<string, void, undefined> {
    const { raw, retry } = this.#client;
    return listKeys(raw, retry, this.name, { ...this.#withTimeout(options), atomic: true });
  }

  lock(key: string, options: LockOptions = {}): Promise<Lease> {
    return this.#write(key, (target) => acquire(target, this.#client.lanes, this.#withTimeout(options)));
  }

  async withLock<R>(
    key: string,
    work: (lock: Lock) => R | Promise<R>,
    options: LockOptions = {},
  ): Promise<R> {
    if (typeof work !== 'function')
      throw withOutcome(
        invalidParameter('withLock() takes the function to run, and then the options.'),
        'none',
      );
    return await (await this.lock(key, options)).during(work, options.signal);
  }

  #key(key: string): AtomicKey {
    return new AtomicKey(this.#client.raw, this.name, key);
  }

  #decode(key: string, { value, traceId }: Stored): Promise<T> {
    return this.#codec.decode(value, { bucket: this.name, key, traceId });
  }

  /** An error without an outcome came before any write. */
  async #write<R>(key: string, write: (target: AtomicKey) => Promise<R>): Promise<R> {
    try {
      return await write(this.#key(key));
    } catch (error) {
      throw error instanceof CircletError ? withOutcome(error, error.outcome ?? 'none') : error;
    }
  }

  async #swap(
    target: AtomicKey,
    etag: string | undefined,
    bytes: Uint8Array,
    options: RawPutOptions,
  ): Promise<Version | undefined> {
    await abortable(this.#codec.verify(bytes, target), options.signal);
    return await target.swap(etag, bytes, this.#forWrite(options));
  }

  #delete(target: AtomicKey, etag: string | undefined, options: AtomicDeleteOptions): Promise<boolean> {
    return this.#client.lanes.exclusive(target.path, options.signal, () =>
      target.delete(etag, this.#withTimeout(options)),
    );
  }

  /** Encodes the operations now, because the caller may change them while the patch waits for its turn. */
  #snapshot(operations: readonly PatchOperation[]): Uint8Array {
    if ((this.#options.format ?? 'json') !== 'json')
      throw invalidParameter('increment() and patch() need a handle with the format json.');
    return patchBody(operations);
  }

  #withTimeout<O extends RequestOptions>(options: O): O {
    return { ...options, timeoutMs: options.timeoutMs ?? this.#options.timeoutMs };
  }

  #forWrite(options: RawPutOptions): RawPutOptions {
    const ttlSeconds = options.ttlSeconds ?? this.#options.ttlSeconds;
    return { contentType: this.#codec.contentType, ...this.#withTimeout(options), ttlSeconds };
  }
}

function labelsOf(stored: Stored | undefined): Pick<RawPutOptions, 'contentType' | 'meta'> | undefined {
  return stored && { contentType: stored.contentType, meta: stored.meta };
}

function etagOf(expected: Pick<Version, 'etag'>): string {
  const etag = expected?.etag;
  if (typeof etag === 'string' && /^"[^"]*"$/.test(etag)) return etag;
  throw invalidParameter(
    'The expected version must be a result of getEntry() or of a write, not the value itself.',
  );
}

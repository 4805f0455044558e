import { type AtomicBucket, CircletError, type Entry } from 'circlet/client';
import type { ClientRateLimitInfo, Options, Store } from 'express-rate-limit';
import { checked, clientOf, type StoreOptions, ttlSecondsOf } from './options.ts';

export type RateLimitStoreOptions = StoreOptions & {
  /** Precedes each key: `hits:` by default. Limiters that share a bucket need different prefixes. */
  readonly prefix?: string | undefined;
};

/** A store for express-rate-limit. Each client has an atomic counter that expires with its window. */
export class CircletStore implements Store {
  /** express-rate-limit compares this between stores, to detect a hit that is counted twice. */
  readonly prefix: string;
  readonly #keyPrefix: string;
  readonly #hits: AtomicBucket<number>;
  #ttlSeconds = 60;

  constructor(given: RateLimitStoreOptions) {
    const { prefix = 'hits:', ...options } = checked('CircletStore', given, ['prefix']);
    this.#hits = clientOf(options).atomic(options.bucket ?? 'rate-limits');
    this.#keyPrefix = prefix;
    this.prefix = `${this.#hits.name}/${prefix}`;
  }

  init({ windowMs }: Pick<Options, 'windowMs'>): void {
    this.#ttlSeconds = ttlSecondsOf(windowMs);
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    const entry = await this.#hits.getEntry(this.#keyPrefix + key);
    return entry && infoOf(entry);
  }

  async increment(key: string): Promise<ClientRateLimitInfo> {
    const options = { ttlSeconds: this.#ttlSeconds, keepTtl: true };
    return infoOf(await this.#hits.incrementEntry(this.#keyPrefix + key, 1, options));
  }

  async decrement(key: string): Promise<void> {
    await this.#hits.increment(this.#keyPrefix + key, -1, { min: 0 }).catch((error: unknown) => {
      // The window has ended, so there is no hit to take back.
      if (!(error instanceof CircletError && error.code === 'out_of_range')) throw error;
    });
  }

  async resetKey(key: string): Promise<void> {
    await this.#hits.delete(this.#keyPrefix + key);
  }

  async resetAll(): Promise<void> {
    await this.#hits.deleteAll(this.#keyPrefix === '' ? {} : { prefix: this.#keyPrefix });
  }
}

function infoOf({ value, expiresAt }: Entry<number>): ClientRateLimitInfo {
  return { totalHits: value, resetTime: expiresAt === undefined ? undefined : new Date(expiresAt) };
}

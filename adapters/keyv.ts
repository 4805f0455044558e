import type { Bucket } from 'circlet/client';
import { checked, newestTexts, type StoreOptions, ttlSecondsOf } from './options.ts';

/**
 * A store for Keyv 5 and 6: `new Keyv({ store: new KeyvCirclet({ url }) })`. It has no `has`, because Keyv then reads
 * the value and applies its TTL to the millisecond.
 */
export class KeyvCirclet {
  /** Keyv 5 offers `iterator` only for dialects that it knows. */
  readonly opts = { dialect: 'etcd' };
  /** Keyv 5 sets this. Keyv 6 applies its namespace itself. */
  namespace: string | undefined;
  readonly #values: Bucket<string>;

  constructor(options: StoreOptions) {
    this.#values = newestTexts(checked('KeyvCirclet', options), 'keyv');
  }

  async get(key: string): Promise<string | undefined> {
    return await this.#values.get(key);
  }

  async getMany(keys: string[]): Promise<(string | undefined)[]> {
    const found = await this.#values.getMany(keys);
    return keys.map((key) => found.get(key));
  }

  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    await this.#values.set(key, value, ttlOf(ttlMs));
  }

  async setMany(entries: { key: string; value: string; ttl?: number }[]): Promise<boolean[]> {
    await this.#values.setMany(entries.map(({ key, value, ttl }) => [key, value, ttlOf(ttl)]));
    return entries.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return await this.#values.delete(key);
  }

  async clear(): Promise<void> {
    await this.#values.deleteAll(keysIn(this.namespace));
  }

  iterator(namespace?: string): AsyncGenerator<[string, string], void, undefined> {
    return this.#values.entries(keysIn(namespace));
  }
}

export default KeyvCirclet;

const ttlOf = (ms: number | undefined) => ({ ttlSeconds: ms === undefined ? undefined : ttlSecondsOf(ms) });

const keysIn = (namespace: string | undefined) => (namespace ? { prefix: `${namespace}:` } : {});

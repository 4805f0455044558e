import { Items } from './cache/items.ts';
import { checked, clientOf, type StoreOptions, ttlSecondsOf, type WithWrapper } from './options.ts';
import { warn } from './warn.ts';

type KeyvEntry = { key: string; value: string; ttl?: number };

const SHARED =
  'Several namespaces of Keyv 5 share this store, so it refuses to clear, and lists only the last one. Give each namespace its own KeyvCirclet.';

/**
 * A store for Keyv 5 and 6: `new Keyv({ store: new KeyvCirclet({ url }) })`. It has no `has`, because Keyv then reads
 * the value and applies its TTL to the millisecond. Values are strings; the type parameters are for `KeyvStoreAdapter`.
 */
export class KeyvCirclet {
  /** Keyv 5 offers `iterator` only for dialects that it knows. */
  readonly opts = { dialect: 'etcd' };
  readonly #items: Items;
  /** Each Keyv that uses the store adds one. */
  readonly #errorListeners: ((error: unknown) => void)[] = [];
  readonly #namespaces = new Set<string | undefined>();
  #namespace: string | undefined;

  constructor(options: WithWrapper<StoreOptions>);
  constructor(options: StoreOptions);
  constructor(options: StoreOptions) {
    this.#items = new Items(clientOf(checked('KeyvCirclet', options)), options.bucket ?? 'keyv');
  }

  /** Keyv 5 sets this. Keyv 6 applies its namespace itself. */
  get namespace(): string | undefined {
    return this.#namespace;
  }

  set namespace(namespace: string | undefined) {
    this.#namespace = namespace;
    const wasShared = this.#isShared();
    this.#namespaces.add(namespace);
    // Without a listener, Keyv 5 drops the error of a refused `clear`.
    if (this.#isShared() && !wasShared) warn(SHARED);
  }

  on(event: string, listener: (error: unknown) => void): this {
    if (event === 'error') this.#errorListeners.push(listener);
    return this;
  }

  get<Value = string>(key: string): Promise<Value | undefined>;
  /** The signatures without a type parameter let a subclass override a method for strings alone. */
  get(key: string): Promise<string | undefined>;
  async get(key: string): Promise<unknown> {
    try {
      return (await this.#items.get(key))?.value;
    } catch (error) {
      // Keyv 5 turns this error into a miss, and emits nothing.
      if (this.#namespaces.size > 0) for (const listener of this.#errorListeners) listener(error);
      throw error;
    }
  }

  getMany<Value = string>(keys: string[]): Promise<(Value | undefined)[]>;
  getMany(keys: string[]): Promise<(string | undefined)[]>;
  async getMany(keys: string[]): Promise<unknown[]> {
    return await this.#items.getMany(keys);
  }

  async set(key: string, value: string, ttlMs?: number): Promise<void> {
    await this.#items.set([{ key, value, ttlSeconds: ttlOf(ttlMs) }]);
  }

  setMany(entries: KeyvEntry[]): Promise<boolean[]>;
  /** Keyv 5 declares no result, but returns it to its caller. */
  setMany<Result = void>(entries: KeyvEntry[]): Promise<Result>;
  async setMany(entries: KeyvEntry[]): Promise<unknown> {
    await this.#items.set(entries.map(({ key, value, ttl }) => ({ key, value, ttlSeconds: ttlOf(ttl) })));
    return entries.map(() => true);
  }

  async delete(key: string): Promise<boolean> {
    return await this.#items.delete(key);
  }

  async clear(): Promise<void> {
    if (this.#isShared()) throw new Error(SHARED);
    // A subclass may have made `namespace` a field.
    await this.#items.clear(prefixOf(this.namespace));
  }

  iterator(namespace?: string): AsyncGenerator<[string, string], void, undefined> {
    return this.#items.entries(prefixOf(namespace));
  }

  #isShared(): boolean {
    return this.#errorListeners.length > 1 && this.#namespaces.size > 1;
  }
}

export default KeyvCirclet;

const ttlOf = (ms: number | undefined): number | undefined =>
  ms === undefined ? undefined : ttlSecondsOf(ms);

const prefixOf = (namespace: string | undefined): string => (namespace ? `${namespace}:` : '');

import { BATCH_OPERATIONS_MAX } from '@circlet/client/limits.ts';
import type {
  BatchError,
  Bucket,
  Circlet,
  EntryToSet,
  Sibling,
  WriteOptions,
} from '@circlet/client/index.ts';
import { keepingNewest } from '@circlet/client/siblings.ts';
import { isHashed, nameOf, rangeOf } from '../names.ts';
import { codeOf } from '../options.ts';
import { decode, encode, type Item } from './encoding.ts';
import { keepNewest } from './siblings.ts';

export interface NewItem extends Item {
  readonly ttlSeconds: number | undefined;
}

const SET_ATTEMPTS = 4;

/** Strings under keys of any length, as Keyv and unstorage need them. Of concurrent values, a read returns the newest. */
export class Items {
  readonly texts: Bucket<string>;
  readonly #bytes: Bucket<Uint8Array>;
  readonly #keepNewest: (name: string) => Promise<Sibling | undefined>;
  #prepared: Promise<unknown> = Promise.resolve();

  constructor(client: Circlet, bucket: string) {
    this.#keepNewest = (name) => keepNewest(client.raw, bucket, name);
    const texts = client.bucket(bucket, {
      format: 'text',
      merge: keepingNewest((values: string[]) => values.at(-1)),
    });
    // The newest value wins, so an update that went on without the key's owners would erase what they hold.
    const update: Bucket<string>['update'] = (key: string, change: never, options?: WriteOptions) =>
      // oxlint-disable-next-line typescript/no-unsafe-never -- `never` lets one function forward every overload.
      texts.update(key, change, { ...options, r: options?.r ?? 'quorum' });
    this.texts = { ...texts, update };
    this.#bytes = client.bucket(bucket, {
      format: 'bytes',
      // The choice needs the siblings' metadata, and so a raw read. A key that has been deleted since was live at this read.
      merge: keepingNewest(
        async (values: Uint8Array[], { key, deleted }: { key: string; deleted: boolean }) =>
          (await this.#keepNewest(key))?.value ?? (deleted ? undefined : values.at(-1)),
      ),
    });
  }

  async get(key: string): Promise<NewItem | undefined> {
    const name = await nameOf(key);
    const entry = await this.#bytes.getEntry(name).catch((error: unknown) => this.#readCrowded(name, error));
    return entry && { ...(await decode(name, entry.value)), ttlSeconds: entry.ttlSeconds };
  }

  async has(key: string): Promise<boolean> {
    const name = await nameOf(key);
    return Boolean(await this.#bytes.has(name).catch((error: unknown) => this.#readCrowded(name, error)));
  }

  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    const items = await this.#read(await Promise.all(keys.map(nameOf)));
    const values = new Map(items.map(({ key, value }) => [key, value]));
    return keys.map((key) => values.get(key));
  }

  async set(items: readonly NewItem[]): Promise<void> {
    const distinct = [...new Map(items.map((item) => [item.key, item])).values()];
    const encoded = await this.#inOrder(() => Promise.all(distinct.map(encode)));
    const texts: EntryToSet<string>[] = [];
    const compressed: EntryToSet<Uint8Array>[] = [];
    for (const [at, [name, content]] of encoded.entries()) {
      const options = { ttlSeconds: distinct[at]?.ttlSeconds };
      if (typeof content === 'string') texts.push([name, content, options]);
      else compressed.push([name, content, options]);
    }
    await Promise.all([write(this.texts, texts), write(this.#bytes, compressed)]);
  }

  async delete(key: string): Promise<boolean> {
    return await this.#bytes.delete(await this.#inOrder(() => nameOf(key)));
  }

  async *entries(prefix: string): AsyncGenerator<[string, string], void, undefined> {
    for await (const names of this.#names(prefix))
      for (const { key, value } of await this.#read(names)) if (key.startsWith(prefix)) yield [key, value];
  }

  /** Yields the keys in batches. It downloads only the values that have hashed names. */
  async *keys(prefix: string): AsyncGenerator<string[], void, undefined> {
    for await (const names of this.#names(prefix)) {
      const long = (await this.#read(names.filter(isHashed))).map(({ key }) => key);
      yield [...names.filter((name) => !isHashed(name)), ...long].filter((key) => key.startsWith(prefix));
    }
  }

  async clear(prefix: string): Promise<void> {
    for await (const keys of this.keys(prefix))
      await this.#bytes.deleteMany(await Promise.all(keys.map(nameOf)), { r: 'quorum' });
  }

  async *#names(prefix: string): AsyncGenerator<string[], void, undefined> {
    const names: string[] = [];
    for await (const name of this.#bytes.keys(rangeOf(prefix)))
      if (names.push(name) === BATCH_OPERATIONS_MAX) yield names.splice(0);
    yield names;
  }

  async #read(names: readonly string[]): Promise<Item[]> {
    const found = await this.#bytes.getMany(names).catch(async (error: unknown) => {
      if (!failedOnlyWith('incomplete_siblings', error)) throw error;
      const { values, errors } = error as BatchError<Uint8Array>;
      const all = new Map(values);
      for (const name of errors.keys()) {
        const newest = await this.#keepNewest(name);
        if (newest !== undefined) all.set(name, newest.value);
      }
      return all;
    });
    return await Promise.all(Array.from(found, ([name, content]) => decode(name, content)));
  }

  /** A handle calls no `merge` for a key with more siblings than a response holds. */
  async #readCrowded(name: string, error: unknown): Promise<Sibling | undefined> {
    if (codeOf(error) !== 'incomplete_siblings') throw error;
    return await this.#keepNewest(name);
  }

  /** Hashing and compression take varying times, and writes must reach the client in the order of their calls. */
  #inOrder<T>(prepare: () => Promise<T>): Promise<T> {
    const result = this.#prepared.then(prepare, prepare);
    this.#prepared = result;
    return result;
  }
}

/** A stampede can fill a key with siblings. The next attempt reads them, and so replaces them. */
async function write<T>(bucket: Bucket<T>, entries: readonly EntryToSet<T>[], attempt = 1): Promise<void> {
  const [first] = entries;
  if (first === undefined) return;
  try {
    await (entries.length === 1 ? bucket.set(...first) : bucket.setMany(entries));
  } catch (error) {
    if (attempt === SET_ATTEMPTS || !failedOnlyWith('too_many_siblings', error)) throw error;
    const failed = entries.filter(([name]) => (error as Partial<BatchError>).errors?.has(name) ?? true);
    await write(bucket, failed, attempt + 1);
  }
}

function failedOnlyWith(code: string, error: unknown): boolean {
  const errors = codeOf(error) === 'batch_failed' ? [...(error as BatchError).errors.values()] : [error];
  return errors.every((each) => codeOf(each) === code);
}

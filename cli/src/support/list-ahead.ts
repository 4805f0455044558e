import { asCircletError } from '@circlet/client/errors.ts';
import { CircletError, type KeyPage, type KeyPageOptions, type RawClient } from '@circlet/client/index.ts';
import { mayHaveAtomicKeys } from './atomic-option.ts';

/** It bounds the pages in memory, of which there can be this many for each kind of key. */
const BUCKETS_AHEAD = 8;

/**
 * Serves a command that lists buckets one after the other, each in the same way. After the first page of one, it
 * requests those of the next few, so that many small buckets do not cost a round trip each.
 */
export class ListAhead implements Disposable {
  readonly #client: Pick<RawClient, 'keyPage'>;
  readonly #stopping = new AbortController();
  /** By the bucket and the query. */
  readonly #pages = new Map<string, Promise<KeyPage | CircletError>>();
  #buckets: readonly string[] = [];
  #positions = new Map<string, number>();

  constructor(client: Pick<RawClient, 'keyPage'>) {
    this.#client = client;
  }

  /** Names the buckets in the order in which they will be listed. */
  expect(buckets: readonly string[]): void {
    this.#buckets = buckets;
    this.#positions = new Map(buckets.map((bucket, at) => [bucket, at]));
  }

  async keyPage(bucket: string, query: KeyPageOptions = {}): Promise<KeyPage> {
    if (query.cursor !== undefined) return await this.#client.keyPage(bucket, query);
    const early = await this.#pages.get(idOf(bucket, query));
    this.#pages.delete(idOf(bucket, query));
    // An early failure may have passed, or be due to the requests beside it. If not, the page fails again.
    const isUsable = early !== undefined && !(early instanceof CircletError) && early.complete;
    const page = isUsable ? early : await this.#client.keyPage(bucket, query);
    this.#requestAfter(bucket, query);
    return page;
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
  }

  #requestAfter(bucket: string, query: KeyPageOptions): void {
    const next = (this.#positions.get(bucket) ?? Number.POSITIVE_INFINITY) + 1;
    const { signal } = this.#stopping;
    for (const later of this.#buckets.slice(next, next + BUCKETS_AHEAD)) {
      const id = idOf(later, query);
      if (this.#pages.has(id) || (query.atomic === true && !mayHaveAtomicKeys(later))) continue;
      this.#pages.set(id, this.#client.keyPage(later, { ...query, signal }).catch(asCircletError));
    }
  }
}

function idOf(bucket: string, query: KeyPageOptions): string {
  return JSON.stringify([bucket, query]);
}

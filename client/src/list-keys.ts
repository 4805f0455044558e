import { CircletError } from './errors.ts';
import type { RawClient } from './raw.ts';
import { withDeadline } from './transport/deadline.ts';
import { repeat, type RetryPolicy } from './transport/retry.ts';
import type { EntriesOptions, KeyPage, KeyPageOptions, Listed, ValueEntry } from './types.ts';

/** As for one page, but `limit` is the total. */
type ListingOptions = Omit<KeyPageOptions, 'cursor' | 'values'>;

/** The coordinator's default. */
const PAGE_KEYS = 1_000;

/** Yields the pages of a listing, each read with the cursor of the one before, until they hold `total` keys and folders that the caller has not `skipped`. */
export async function* pagesOf(
  read: (cursor: string | undefined, limit: number | undefined) => Promise<KeyPage>,
  total = Number.POSITIVE_INFINITY,
  skipped = (): number => 0,
): AsyncGenerator<KeyPage, void, undefined> {
  let cursor: string | undefined;
  for (let count = 0; count - skipped() < total;) {
    const left = total - count + skipped();
    const page = await read(cursor, left < PAGE_KEYS ? left : undefined);
    ({ cursor } = page);
    count += page.keys.length + page.prefixes.length;
    yield page;
    if (cursor === undefined) return;
  }
}

/** Yields the keys of all pages. It requests an incomplete page again, and throws rather than skip keys. */
export async function* listKeys(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  options: ListingOptions,
): AsyncGenerator<string, void, undefined> {
  for await (const { keys } of completePages(raw, retry, bucket, options)) yield* keys;
}

/** Like `listKeys`, but yields what `itemOf` makes of each key's read, unless that is undefined. The values come with the pages. */
export async function* listEntries<Item>(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  { onError, ...options }: ListingOptions & EntriesOptions,
  itemOf: (read: KeyPage['objects'][number]) => Promise<Item | undefined>,
): AsyncGenerator<Item, void, undefined> {
  let skipped = 0;
  for await (const page of completePages(raw, retry, bucket, { ...options, values: true }, () => skipped))
    for (const read of page.objects) {
      let item: Item | undefined;
      try {
        item = await itemOf(read);
      } catch (error) {
        if (onError === undefined || !isAboutValue(error)) throw error;
        onError(error, read.key);
      }
      if (item === undefined) skipped++;
      else yield item;
    }
}

/** The errors of a schema or a `merge` are, whereas those of an outage or an abort are not. */
function isAboutValue(error: unknown): error is Error {
  if (!(error instanceof CircletError)) return error instanceof Error;
  return ['invalid_value', 'conflict', 'incomplete_siblings'].includes(error.code);
}

/** The entry's properties are not enumerable, so the item still compares and is stored as a plain pair. */
export function listed<E extends ValueEntry<unknown>>(key: string, entry: E): Listed<E> {
  const pair = [key, entry.value];
  for (const [name, value] of Object.entries({ key, ...entry })) Object.defineProperty(pair, name, { value });
  return pair as Listed<E>;
}

function completePages(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  options: KeyPageOptions,
  skipped?: () => number,
): AsyncGenerator<KeyPage, void, undefined> {
  // The raw client has already retried every error, also a 503 `incomplete_listing`, but not a 200 that is incomplete.
  const delayMs = (failures: number, { code, status }: CircletError): number | undefined =>
    code === 'incomplete_listing' && status === undefined ? retry.delayMs(failures) : undefined;
  return pagesOf(
    (cursor, limit) =>
      withDeadline({ ...options, cursor, limit }, (bounded) =>
        repeat(() => completePage(raw, bucket, bounded), delayMs, bounded.signal),
      ),
    options.limit,
    skipped,
  );
}

async function completePage(raw: RawClient, bucket: string, options: KeyPageOptions): Promise<KeyPage> {
  const page = await raw.keyPage(bucket, options);
  if (page.complete) return page;
  throw new CircletError(
    `The listing of bucket ${JSON.stringify(bucket)} is incomplete: too few replicas of ${page.missing.length} vnodes answered. ` +
      `Try again later${options.atomic ? '' : ', or pass r: 1 to accept the keys that one replica knows'}.`,
    { code: 'incomplete_listing', traceId: page.traceId, retryable: true },
  );
}

import { CircletError } from './errors.ts';
import type { RawClient } from './raw.ts';
import { withDeadline } from './transport/deadline.ts';
import { repeat, type RetryPolicy } from './transport/retry.ts';
import type { KeyPage, KeyPageOptions } from './types.ts';

/** As for one page, but `limit` is the total. */
type ListingOptions = Omit<KeyPageOptions, 'cursor' | 'values'>;

/** The coordinator's default. */
const PAGE_KEYS = 1_000;

/** Yields the pages of a listing, each read with the cursor of the one before, until they hold `total` keys and folders. */
export async function* pagesOf(
  read: (cursor: string | undefined, limit: number | undefined) => Promise<KeyPage>,
  total = Number.POSITIVE_INFINITY,
): AsyncGenerator<KeyPage, void, undefined> {
  let cursor: string | undefined;
  for (let left = total; left > 0;) {
    const page = await read(cursor, left < PAGE_KEYS ? left : undefined);
    ({ cursor } = page);
    left -= page.keys.length + page.prefixes.length;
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

/** Like `listKeys`, but yields each key with the result of its read. The values come with the pages. */
export async function* listEntries(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  options: ListingOptions,
): AsyncGenerator<KeyPage['objects'][number], void, undefined> {
  for await (const { objects } of completePages(raw, retry, bucket, { ...options, values: true }))
    yield* objects;
}

function completePages(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  options: KeyPageOptions,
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

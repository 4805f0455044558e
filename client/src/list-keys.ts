import { CircletError } from './errors.ts';
import type { RawClient } from './raw.ts';
import { withDeadline } from './transport/deadline.ts';
import { repeat, type RetryPolicy } from './transport/retry.ts';
import type { KeyPage, KeyPageOptions } from './types.ts';

/** Yields the pages of a listing, each read with the cursor of the one before. */
export async function* pagesOf(
  read: (cursor: string | undefined) => Promise<KeyPage>,
): AsyncGenerator<KeyPage, void, undefined> {
  let cursor: string | undefined;
  do {
    const page = await read(cursor);
    ({ cursor } = page);
    yield page;
  } while (cursor !== undefined);
}

/** Yields the keys of all pages. It requests an incomplete page again, and throws rather than skip keys. */
export async function* listKeys(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  options: KeyPageOptions,
): AsyncGenerator<string, void, undefined> {
  // The raw client has already retried every other error.
  const delayMs = (failures: number, { code }: CircletError): number | undefined =>
    code === 'incomplete_listing' ? retry.delayMs(failures) : undefined;
  const pages = pagesOf((cursor) =>
    withDeadline({ ...options, cursor }, (bounded) =>
      repeat(() => completePage(raw, bucket, bounded), delayMs, bounded.signal),
    ),
  );
  for await (const { keys } of pages) yield* keys;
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

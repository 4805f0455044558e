import { CircletError } from './errors.ts';
import type { RawClient } from './raw.ts';
import { withDeadline } from './transport/deadline.ts';
import { pause, type RetryPolicy } from './transport/retry.ts';
import type { KeyPage, KeyPageOptions } from './types.ts';

/** Yields the keys of all pages. It requests an incomplete page again, and throws rather than skip keys. */
export async function* listKeys(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  options: KeyPageOptions,
): AsyncGenerator<string, void, undefined> {
  let cursor: string | undefined;
  do {
    const page = await withDeadline({ ...options, cursor }, (bounded) =>
      completePage(raw, retry, bucket, bounded),
    );
    yield* page.keys;
    ({ cursor } = page);
  } while (cursor !== undefined);
}

async function completePage(
  raw: RawClient,
  retry: RetryPolicy,
  bucket: string,
  options: KeyPageOptions,
): Promise<KeyPage> {
  for (let failures = 1; ; failures++) {
    const page = await raw.keyPage(bucket, options);
    if (page.complete) return page;
    const delayMs = retry.delayMs(failures);
    if (delayMs === undefined) {
      throw new CircletError(
        `The listing of bucket ${JSON.stringify(bucket)} is incomplete: too few replicas of ${page.missing.length} vnodes answered. ` +
          `Try again later${options.atomic ? '' : ', or pass r: 1 to accept the keys that one replica knows'}.`,
        { code: 'incomplete_listing', traceId: page.traceId, retryable: true },
      );
    }
    await pause(delayMs, options.signal);
  }
}

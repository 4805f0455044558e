import { isDeepStrictEqual } from 'node:util';
import { type BucketProperties, CircletError, type RawClient, type Sibling } from '@circlet/client/index.ts';
import { withRetry } from '../support/with-retry.ts';
import type { Put } from './read/record.ts';
import { orError } from './writes.ts';

/** The properties of the bucket that an import writes to. They are read once, when first needed. */
export class TargetBucket {
  readonly #client: RawClient;
  readonly #bucket: string;
  #properties: Promise<BucketProperties> | undefined;
  /**
   * The error if they cannot be read, as behind a proxy that passes only `/v1/kv`. The import then assumes
   * that there are none.
   */
  unreadable: CircletError | undefined;

  constructor(client: RawClient, bucket: string) {
    this.#client = client;
    this.#bucket = bucket;
  }

  async properties(): Promise<BucketProperties> {
    return await (this.#properties ??= this.#read());
  }

  /**
   * Retries only briefly, not for `--retry-for`: a cluster may accept writes while it cannot read the
   * properties.
   */
  async #read(): Promise<BucketProperties> {
    const found = await orError(withRetry(() => this.#client.getBucket(this.#bucket), RETRY_FOR_MS));
    if (!(found instanceof CircletError)) return found.properties;
    this.unreadable = found;
    return {};
  }
}

const RETRY_FOR_MS = 2_000;

/** Whether readers of the bucket get one value where there are siblings. */
export function hidesSiblings({ reconcile = 'siblings' }: BucketProperties): boolean {
  return reconcile !== 'siblings';
}

export function expires({ ttlSeconds }: Put, bucket: BucketProperties): boolean {
  return (ttlSeconds ?? bucket.ttlSeconds ?? 0) > 0;
}

/** Returns whether each put matches a distinct sibling in bytes, type and metadata. */
export function holdsAll(siblings: readonly Sibling[], puts: readonly Put[]): boolean {
  const unmatched = siblings.filter(({ deleted }) => !deleted);
  return puts.every(({ value, contentType, meta = {} }) => {
    const at = unmatched.findIndex(
      (each) =>
        each.contentType === contentType && value.equals(each.value) && isDeepStrictEqual(each.meta, meta),
    );
    return at !== -1 && unmatched.splice(at, 1).length === 1;
  });
}

import { CircletError, invalidParameter } from '../errors.ts';
import { keyPath } from '../names.ts';
import type { InnerRawClient } from '../raw.ts';
import type { SendOptions } from '../transport/call.ts';
import { withDeadline } from '../transport/deadline.ts';
import type { RawPutOptions, ReadResult, Sibling, TtlOptions, WriteResult } from '../types.ts';
import type { AtomicDeleteOptions, Entry, Patched, PatchOptions, Version } from './types.ts';

export interface Stored
  extends Entry<Uint8Array>,
    Pick<Sibling, 'contentType' | 'meta'>,
    Pick<WriteResult, 'traceId'> {}

export const NO_VALUE_TO_PATCH =
  'The key has no value, and a handle with a schema does not create one from a patch or the increment of a field. Create the value first; nothing was written.';

/** A patch's `ttlSeconds` is for a key that it creates, so it would do nothing on one that cannot create a key. */
export function refuseIdleTtl({ ttlSeconds, keepTtl }: TtlOptions): void {
  if (ttlSeconds !== undefined && !keepTtl)
    throw invalidParameter(
      'A patch keeps the expiry, and creates no key through a handle with a schema, so ttlSeconds would do nothing. Use update() or touch() to change the expiry.',
    );
}

/** The requests for one atomic key, with bytes as values and without queueing. A `deadlineMs` bounds each request. */
export class AtomicKey {
  readonly bucket: string;
  readonly key: string;
  readonly path: string;
  readonly #raw: InnerRawClient;

  constructor(raw: InnerRawClient, bucket: string, key: string) {
    this.bucket = bucket;
    this.key = key;
    this.path = keyPath(bucket, key);
    this.#raw = raw;
  }

  async read(options: SendOptions): Promise<Stored | undefined> {
    const read = await withDeadline({ ...options, atomic: true }, (bounded) =>
      this.#raw.get(this.bucket, this.key, bounded),
    );
    return storedOf(read);
  }

  async put(value: Uint8Array, options: RawPutOptions): Promise<Version> {
    const put = withDeadline({ ...options, atomic: true }, (bounded) =>
      this.#raw.put(this.bucket, this.key, value, bounded),
    );
    return versionOf(await put, 'unknown');
  }

  /** Stores the value if the key has this ETag or revision, or has no value if `ifMatch` is undefined. */
  async swap(
    ifMatch: string | undefined,
    value: Uint8Array,
    options: RawPutOptions,
  ): Promise<Version | undefined> {
    const put = this.put(value, { ...options, ifMatch, ifAbsent: ifMatch === undefined });
    return await unlessRefused(put, ifMatch);
  }

  async patch(body: Uint8Array, options: PatchOptions): Promise<Patched> {
    const result = await this.#raw.patch(this.bucket, this.key, body, options);
    const { counter, ttlSeconds, expiresAt } = result;
    return { ...versionOf(result, 'unknown'), counter, ttlSeconds, expiresAt };
  }

  /** Returns false if the key does not have this ETag or revision. */
  async delete(ifMatch: string, options: AtomicDeleteOptions): Promise<boolean> {
    const deleted = withDeadline({ ...options, atomic: true, ifMatch }, (bounded) =>
      this.#raw.delete(this.bucket, this.key, bounded),
    );
    return (await unlessRefused(deleted, ifMatch)) !== undefined;
  }
}

/**
 * Returns undefined if the condition failed for good. A replaced version never returns, so no delayed attempt can
 * match it. A key can become absent again, so there an outcome that is unknown stays an error.
 */
async function unlessRefused<T>(write: Promise<T>, ifMatch: string | undefined): Promise<T | undefined> {
  try {
    return await write;
  } catch (error) {
    const isRefused = error instanceof CircletError && error.code === 'precondition_failed';
    if (isRefused && (ifMatch !== undefined || error.outcome === 'none')) return undefined;
    throw error;
  }
}

export function storedOf(read: ReadResult): Stored | undefined {
  const [only] = read.siblings;
  if (only === undefined) return undefined;
  const { value, ttlSeconds, expiresAt, contentType, meta } = only;
  return { ...versionOf(read), value, ttlSeconds, expiresAt, contentType, meta, traceId: read.traceId };
}

function versionOf({ etag, revision, traceId }: WriteResult, outcome?: 'unknown'): Version {
  if (etag !== undefined && revision !== undefined) return { etag, revision };
  throw new CircletError(
    'The response for an atomic key lacks the header ETag or Circlet-Revision. Check that no proxy removes them.',
    { code: 'unexpected_response', traceId, outcome },
  );
}

import { CircletError } from '../errors.ts';
import { keyPath } from '../names.ts';
import type { RawClient } from '../raw.ts';
import type { PatchOperation, RawPutOptions, RequestOptions, WriteResult } from '../types.ts';
import type { AtomicDeleteOptions, Entry, PatchOptions, Version } from './types.ts';

/** The requests for one atomic key, with bytes as values and without queueing. */
export class AtomicKey {
  readonly bucket: string;
  readonly key: string;
  readonly path: string;
  readonly #raw: RawClient;

  constructor(raw: RawClient, bucket: string, key: string) {
    this.bucket = bucket;
    this.key = key;
    this.path = keyPath(bucket, key);
    this.#raw = raw;
  }

  async read(
    options: RequestOptions,
  ): Promise<(Entry<Uint8Array> & Pick<WriteResult, 'traceId'>) | undefined> {
    const read = await this.#raw.get(this.bucket, this.key, { ...options, atomic: true });
    const [only] = read.siblings;
    return (
      only && { ...versionOf(read), value: only.value, ttlSeconds: only.ttlSeconds, traceId: read.traceId }
    );
  }

  async put(value: Uint8Array, options: RawPutOptions): Promise<Version> {
    return versionOf(
      await this.#raw.put(this.bucket, this.key, value, { ...options, atomic: true }),
      'unknown',
    );
  }

  /** Stores the value if the key has this ETag, or has no value if `etag` is undefined. */
  async swap(
    etag: string | undefined,
    value: Uint8Array,
    options: RawPutOptions,
  ): Promise<Version | undefined> {
    const put = this.put(value, { ...options, ifMatch: etag, ifAbsent: etag === undefined });
    return await unlessRefused(put, etag);
  }

  async patch(
    operations: readonly PatchOperation[],
    options: PatchOptions,
  ): Promise<Version & { readonly counter: number | undefined }> {
    const result = await this.#raw.patch(this.bucket, this.key, operations, options);
    return { ...versionOf(result, 'unknown'), counter: result.counter };
  }

  /** Returns false if `etag` is given and the key does not have it. */
  async delete(etag: string | undefined, options: AtomicDeleteOptions): Promise<boolean> {
    const deleted = this.#raw.delete(this.bucket, this.key, { ...options, atomic: true, ifMatch: etag });
    return (await unlessRefused(deleted, etag)) !== undefined;
  }
}

/**
 * Returns undefined if the condition failed for good. A replaced ETag never returns, so no delayed attempt can
 * match it. A key can become absent again, so there an outcome that is unknown stays an error.
 */
async function unlessRefused<T>(write: Promise<T>, etag: string | undefined): Promise<T | undefined> {
  try {
    return await write;
  } catch (error) {
    const isRefused = error instanceof CircletError && error.code === 'precondition_failed';
    if (isRefused && (etag !== undefined || error.outcome === 'none')) return undefined;
    throw error;
  }
}

function versionOf({ etag, revision, traceId }: WriteResult, outcome?: 'unknown'): Version {
  // A proxy that compresses a response marks its ETag as weak, and a weak tag would never match.
  if (etag !== undefined && revision !== undefined) return { etag: etag.replace(/^W\//, ''), revision };
  throw new CircletError(
    'The response for an atomic key lacks the header ETag or Circlet-Revision. Check that no proxy removes them.',
    { code: 'unexpected_response', traceId, outcome },
  );
}

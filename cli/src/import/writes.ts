import { asCircletError } from '@circlet/client/errors.ts';
import { type CallOptions, CircletError, type RawClient, type WriteResult } from '@circlet/client/index.ts';
import { BATCH_OPERATIONS_MAX } from '@circlet/client/limits.ts';
import { putBatch } from '../support/put-batch.ts';
import type { AutoBatching } from './auto-batching.ts';
import { operationBytes, OPERATIONS_BYTES_MAX } from './batches.ts';
import type { Put } from './read/record.ts';

export interface Write {
  readonly key: string;
  readonly put: Put;
  readonly idempotencyKey: string;
  readonly context?: string | undefined;
}

export type Written = Pick<WriteResult, 'context' | 'superseded'> | CircletError;

/** Sends puts to one bucket: one as a PUT, several in as few batches as fit. */
export class BatchWriter {
  readonly #client: RawClient;
  readonly #bucket: string;
  readonly #quorum: CallOptions;
  readonly #auto: AutoBatching | undefined;
  /** The size of the smallest batch that got a 413. A proxy may allow less than a coordinator does. */
  #refusedBytes = OPERATIONS_BYTES_MAX + 1;

  constructor(client: RawClient, bucket: string, quorum: CallOptions, auto?: AutoBatching) {
    this.#client = client;
    this.#bucket = bucket;
    this.#quorum = quorum;
    this.#auto = auto;
  }

  async one({ key, put, idempotencyKey, context }: Write): Promise<Written> {
    const { value, contentType, meta, ttlSeconds } = put;
    const options = { contentType, meta, ttlSeconds, idempotencyKey, context };
    return await orError(this.#client.put(this.#bucket, key, value, options));
  }

  /** Sends the writes, and returns a result for each, in order. */
  async all(writes: readonly Write[]): Promise<Written[]> {
    const [first] = writes;
    if (first === undefined) return [];
    // A single write needs no batch, and may be too large for one.
    if (writes.length === 1) return [await this.one(first)];
    const bucket = this.#bucket;
    const bytes = writes.reduce((sum, write) => sum + bytesOf(bucket, write), 0);
    if (
      this.#auto?.isRefused !== true &&
      bytes < this.#refusedBytes &&
      writes.length <= BATCH_OPERATIONS_MAX
    ) {
      const puts = writes.map(({ key, put, idempotencyKey, context }) => {
        const { value, contentType, meta, ttlSeconds } = put;

        return { bucket, key, value, contentType, meta, ttlSeconds, idempotencyKey, context };
      });
      const results = await orError(putBatch(this.#client, puts, this.#quorum));
      if (!(results instanceof CircletError)) return results;
      if (results.status === 413) this.#refusedBytes = Math.min(this.#refusedBytes, bytes);
      else if (this.#auto === undefined || results.retryable) return writes.map(() => results);
      else {
        const alone = await this.one(first);
        // A wrong token or option is not due to the batch.
        if (alone instanceof CircletError && alone.status === results.status && alone.code === results.code)
          return writes.map(() => alone);
        this.#auto.isRefused = true;
        return [alone, ...(await this.all(writes.slice(1)))];
      }
    }
    // The halves go one after the other, to stay within --concurrency.
    const half = Math.ceil(writes.length / 2);
    return [...(await this.all(writes.slice(0, half))), ...(await this.all(writes.slice(half)))];
  }
}

function bytesOf(bucket: string, { key, put, context = '' }: Write): number {
  const metaBytes = put.meta === undefined ? 0 : Buffer.byteLength(JSON.stringify(put.meta));
  const besideValue = metaBytes + 2 * put.contentType.length + context.length;
  return operationBytes(bucket, key, put.value.length) + besideValue;
}

export async function orError<T>(call: Promise<T>): Promise<T | CircletError> {
  return await call.catch(asCircletError);
}

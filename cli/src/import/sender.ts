import { type CallOptions, CircletError, type RawClient } from '@circlet/client/index.ts';
import { putBatch } from '../put-batch.ts';
import { operationBytes } from './batches.ts';
import type { ImportRecord } from './record.ts';

/** A record with the name of its write. */
export interface Item {
  readonly record: ImportRecord;
  readonly idempotencyKey: string;
}

export type Sent = 'stored' | 'present' | CircletError;

/** Stores a unit of work: a result for each item in order, or throws for all of them. */
export type Send = (items: readonly Item[]) => Promise<Sent[]>;

export function senderFor(
  client: RawClient,
  {
    bucket,
    ifAbsent,
    quorum,
  }: { readonly bucket: string; readonly ifAbsent: boolean; readonly quorum: CallOptions },
): Send {
  const putOne = async ({ record, idempotencyKey }: Item): Promise<Sent> => {
    try {
      await client.put(bucket, record.key, record.value, {
        contentType: record.contentType,
        idempotencyKey,
        ifAbsent,
      });
      return 'stored';
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;
      // Somebody else's value is there. An attempt of our own, in this run or an earlier one, does not stand in its own
      // way: the cluster knows it by its idempotency key, and acknowledges it again.
      return ifAbsent && error.code === 'precondition_failed' ? 'present' : error;
    }
  };

  const putMany: Send = async (items) => {
    const results = await putBatch(
      client,
      items.map(({ record, idempotencyKey }) => ({
        bucket,
        key: record.key,
        value: record.value,
        contentType: record.contentType,
        idempotencyKey,
      })),
      quorum,
    );
    return results.map((result) => (result instanceof CircletError ? result : 'stored'));
  };

  /** The smallest batch that got a 413. A proxy may allow less than a coordinator does. */
  let refusedBytes = Number.POSITIVE_INFINITY;

  const send: Send = async (items) => {
    const [only] = items;
    // One alone needs no batch, and one that is too large for a batch must not go in one.
    if (items.length === 1 && only !== undefined) return [await putOne(only)];
    const bytes = items.reduce(
      (sum, { record }) => sum + operationBytes(bucket, record.key, record.value.length),
      0,
    );
    if (bytes < refusedBytes) {
      try {
        return await putMany(items);
      } catch (error) {
        if (!(error instanceof CircletError)) throw error;
        if (error.status !== 413) return items.map(() => error);
        refusedBytes = Math.min(refusedBytes, bytes);
      }
    }
    // One after the other, so that --concurrency holds.
    const half = Math.ceil(items.length / 2);
    return [...(await send(items.slice(0, half))), ...(await send(items.slice(half)))];
  };
  return send;
}

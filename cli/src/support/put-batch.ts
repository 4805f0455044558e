import type { BatchPut, CallOptions, CircletError, RawClient, ReadResult } from '@circlet/client/index.ts';
import { quorumQuery } from '@circlet/client/query.ts';
import { batchResults } from '@circlet/client/responses.ts';
import { bufferOf } from './client-results.ts';

/**
 * Sends the puts in one request, and throws if that request fails. `raw.batch` would begin a new request at
 * each repeated key, and does not distinguish a failed request from failed operations.
 */
export async function putBatch(
  raw: RawClient,
  puts: readonly Omit<BatchPut, 'op'>[],
  options: CallOptions,
): Promise<(ReadResult | CircletError)[]> {
  const operations = puts.map(
    ({ bucket, key, value, contentType, meta, context, idempotencyKey, sequence, ttlSeconds }) => {
      const valueBase64 = bufferOf(value).toString('base64');
      return {
        op: 'put',
        bucket,
        key,
        contentType,
        meta,
        context,
        idempotencyKey,
        sequence,
        ttlSeconds,
        valueBase64,
      };
    },
  );
  const response = await raw.request({
    method: 'POST',
    path: `/v1/batch${quorumQuery(options)}`,
    headers: { 'content-type': 'application/json' },
    body: Buffer.from(JSON.stringify({ operations })),
    idempotent: puts.every((put) => put.idempotencyKey !== undefined),
  });
  return batchResults(
    response,
    puts.map(() => true),
  );
}

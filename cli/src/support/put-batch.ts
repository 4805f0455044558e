import type { BatchAnswer } from '@circlet/api/objects.ts';
import type { BatchPut, CallOptions, CircletError, RawClient, WriteResult } from '@circlet/client/index.ts';
import { problemError } from '@circlet/client/problems.ts';
import { quorumQuery } from '@circlet/client/query.ts';
import { jsonOf, unexpected } from '@circlet/client/responses.ts';
import { bufferOf } from './client-results.ts';

/**
 * Sends the puts in one request, and throws if that request fails. `raw.batch` would begin a new request at
 * each repeated key, and does not distinguish a failed request from failed operations.
 */
export async function putBatch(
  raw: RawClient,
  puts: readonly Omit<BatchPut, 'op'>[],
  options: CallOptions,
): Promise<(Pick<WriteResult, 'context' | 'etag' | 'superseded'> | CircletError)[]> {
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
  const { results } = jsonOf(response, { results: [{ status: 'number' }] }, 'unknown') as BatchAnswer;
  if (results.length !== puts.length)
    throw unexpected(response, `${results.length} results for ${puts.length} operations`, 'unknown');
  return results.map(({ status, context, etag, superseded, problem }) =>
    status >= 200 && status < 300
      ? { context, etag, ...(superseded && { superseded }) }
      : problemError(problem, status, response.headers, true),
  );
}

import { randomUUID } from 'node:crypto';
import type { BatchResult } from '@circlet/client/batch.ts';
import { asCircletError } from '@circlet/client/errors.ts';
import { type BatchOperation, CircletError, type KeyPage, type RawClient } from '@circlet/client/index.ts';
import { BATCH_OPERATIONS_MAX } from '@circlet/client/limits.ts';
import { pause } from '@circlet/client/transport/retry.ts';
import { SIBLING_ROUNDS_MAX } from './client-results.ts';
import { isInterruption, retryDelays, withRetry } from './with-retry.ts';

/**
 * Deletes the values that a listing saw, and no later ones. The client's `deleteMany` cannot do that: it deletes
 * what a read of its own finds, so a second attempt would also delete a write that was made in between.
 */

/** A key that a listing has read, with the context of that read. */
type Listed = Pick<KeyPage['objects'][number], 'key' | 'context' | 'omitted'>;

interface Retry {
  readonly forMs: number;
  readonly signal: AbortSignal;
}

const NO_ETAG = new CircletError('it was read without an ETag', { code: 'unexpected_response' });
const NO_CONTEXT = new CircletError('it was read without a context', { code: 'unexpected_response' });
const SIBLINGS_REMAIN = new CircletError(
  `it still has concurrent values after ${SIBLING_ROUNDS_MAX} deletes`,
  {
    code: 'incomplete_siblings',
  },
);

/** Returns the error of each key that may remain. */
export async function deleteKeys(
  client: RawClient,
  bucket: string,
  keys: readonly Listed[],
  retry: Retry,
): Promise<Map<string, CircletError>> {
  const errors = new Map<string, CircletError>();
  let pending = keys;
  for (let round = 0; round < SIBLING_ROUNDS_MAX && pending.length > 0; round++) {
    const deletes: BatchOperation[] = [];
    for (const { key, context } of pending) {
      // Without a context, the coordinator would delete whatever it finds.
      if (context === undefined) errors.set(key, NO_CONTEXT);
      else deletes.push({ op: 'delete', bucket, key, context, idempotencyKey: randomUUID() });
    }
    for (const [key, result] of await batchWithRetry(client, deletes, retry))
      if (result instanceof CircletError) errors.set(key, result);

    // A context covers only the siblings that fit its response.
    const gets = pending
      .filter(({ key, omitted }) => omitted > 0 && !errors.has(key))
      .map(({ key }): BatchOperation => ({ op: 'get', bucket, key }));
    const remaining: Listed[] = [];
    for (const [key, read] of await batchWithRetry(client, gets, retry)) {
      if (read instanceof CircletError) errors.set(key, read);
      else if (read.siblings.length > 0)
        remaining.push({ key, context: read.context, omitted: read.omitted });
    }
    pending = remaining;
  }
  for (const { key } of pending) errors.set(key, SIBLINGS_REMAIN);
  return errors;
}

/** Retries only the operations that failed transiently. Returns the last result of each key. */
async function batchWithRetry(
  client: RawClient,
  operations: readonly BatchOperation[],
  { forMs, signal }: Retry,
): Promise<Map<string, BatchResult>> {
  const delayMs = retryDelays(forMs);
  const byKey = new Map<string, BatchResult>();
  let pending = operations;
  for (let failures = 1; ; failures++) {
    const results = await client.batch(pending);
    for (const [at, { key }] of pending.entries()) byKey.set(key, results[at] as BatchResult);
    const error = results.find(isRetryable);
    const waitMs = error && delayMs(failures, error);
    if (waitMs === undefined) return byKey;
    try {
      await pause(waitMs, signal);
    } catch (reason) {
      if (isInterruption(reason)) return byKey;
      throw reason;
    }
    pending = pending.filter(({ key }) => isRetryable(byKey.get(key)));
  }
}

function isRetryable(result: BatchResult | undefined): result is CircletError {
  return result instanceof CircletError && result.retryable;
}

/**
 * The same for atomic keys, with a client that has `autoBatch`. Each delete names the ETag that the listing saw. A 412 is no error: that value is
 * gone, and a newer one survives.
 */
export async function deleteAtomicKeys(
  client: RawClient,
  bucket: string,
  keys: KeyPage['objects'],
  retry: Retry,
): Promise<Map<string, CircletError>> {
  const errors = new Map<string, CircletError>();
  const pending = keys.values();
  /** The remaining keys fail with it, rather than each use up the time for retries. */
  let outage: CircletError | undefined;
  const deleteOne = async (key: string, ifMatch: string): Promise<CircletError | undefined> => {
    const error = await lastError(retry, () => client.delete(bucket, key, { atomic: true, ifMatch }));
    if (error?.retryable) outage = error;
    return error?.code === 'precondition_failed' ? undefined : error;
  };
  const work = async (): Promise<void> => {
    for (const { key, etag } of pending) {
      const error = outage ?? (etag === undefined ? NO_ETAG : await deleteOne(key, etag));
      if (error !== undefined) errors.set(key, error);
    }
  };
  await Promise.all(Array.from({ length: BATCH_OPERATIONS_MAX }, work));
  return errors;
}

/** Retries until the attempt succeeds, the time is up or the user interrupts. Returns the error of the last attempt. */
async function lastError(
  { forMs, signal }: Retry,
  attempt: () => Promise<unknown>,
): Promise<CircletError | undefined> {
  let retried: CircletError | undefined;
  try {
    await withRetry(attempt, forMs, { signal, onRetry: (error) => (retried = error) });
    return undefined;
  } catch (error) {
    return isInterruption(error) ? retried : asCircletError(error);
  }
}

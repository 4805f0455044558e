import {
  type BatchOperation,
  CircletError,
  type KeyPage,
  type RawClient,
  type ReadResult,
} from '@circlet/client/index.ts';
import { Interrupted, retry, type RetryOptions } from './retry.ts';

/** A key that a listing has read, with the context of that read. */
type Listed = Pick<KeyPage['objects'][number], 'key' | 'context' | 'omitted'>;

/**
 * A key has at most 1,280 siblings and a context covers about 400, so more rounds mean that writers keep
 * adding some.
 */
const ROUNDS_MAX = 8;

/**
 * Deletes what a listing saw of these keys, and returns the error of each key that may remain. Every attempt sends the same
 * context, so a retry cannot delete a write that was made in between.
 */
export async function deleteKeys(
  client: RawClient,
  bucket: string,
  keys: readonly Listed[],
  retryOptions: RetryOptions,
): Promise<Map<string, CircletError>> {
  const errors = new Map<string, CircletError>();
  const run = async (op: 'get' | 'delete', some: readonly Listed[]): Promise<Map<string, ReadResult>> => {
    const operations = some.map(({ key, context }) => ({
      op,
      bucket,
      key,
      ...(op === 'delete' && { context }),
    }));
    const succeeded = new Map<string, ReadResult>();
    for (const [key, result] of await batchWithRetries(client, operations, retryOptions)) {
      if (result instanceof CircletError) errors.set(key, result);
      else succeeded.set(key, result);
    }
    return succeeded;
  };
  let pending = keys;
  for (let round = 0; round < ROUNDS_MAX && pending.length > 0; round++) {
    // Without a context, the coordinator would delete whatever it finds.
    for (const { key, context } of pending) if (context === undefined) errors.set(key, NO_CONTEXT);
    const deleted = await run(
      'delete',
      pending.filter(({ key }) => !errors.has(key)),
    );
    // A context covers only the siblings that fit its response.
    const reads = await run(
      'get',
      pending.filter(({ key, omitted }) => omitted > 0 && deleted.has(key)),
    );
    pending = [...reads].flatMap(([key, { siblings, context, omitted }]) =>
      siblings.length === 0 ? [] : { key, context, omitted },
    );
  }
  for (const { key } of pending) errors.set(key, SIBLINGS_REMAIN);
  return errors;
}

/** Atomic keys have no batch route. */
const ATOMIC_REQUESTS_MAX = 32;

/**
 * The same for atomic keys. Each delete names the ETag that the listing saw. A 412 is no error: that value is
 * gone, and a newer one survives.
 */
export async function deleteAtomicKeys(
  client: RawClient,
  bucket: string,
  keys: KeyPage['objects'],
  retryOptions: RetryOptions,
): Promise<Map<string, CircletError>> {
  const errors = new Map<string, CircletError>();
  const pending = keys.values();
  /** The remaining keys fail with it, rather than each use up the time for retries. */
  let outage: CircletError | undefined;
  const deleteOne = async (key: string, ifMatch: string): Promise<CircletError | undefined> => {
    let last: CircletError | undefined;
    try {
      const attempt = () => client.delete(bucket, key, { atomic: true, ifMatch });
      await retry(attempt, { ...retryOptions, onRetry: (error) => (last = error) });
      return undefined;
    } catch (thrown) {
      const error = thrown instanceof Interrupted ? last : thrown;
      if (!(error instanceof CircletError)) throw thrown;
      if (error.retryable) outage = error;
      return error.code === 'precondition_failed' ? undefined : error;
    }
  };
  const work = async (): Promise<void> => {
    for (const { key, etag } of pending) {
      const error = outage ?? (etag === undefined ? NO_ETAG : await deleteOne(key, etag));
      if (error !== undefined) errors.set(key, error);
    }
  };
  await Promise.all(Array.from({ length: ATOMIC_REQUESTS_MAX }, work));
  return errors;
}

const NO_ETAG = new CircletError('it was read without an ETag', { code: 'unexpected_response' });
const NO_CONTEXT = new CircletError('it was read without a context', { code: 'unexpected_response' });
const SIBLINGS_REMAIN = new CircletError(`it still has concurrent values after ${ROUNDS_MAX} deletes`, {
  code: 'incomplete_siblings',
});

/**
 * Runs a batch, retries only the operations that failed transiently, and returns the last result for each
 * key.
 */
async function batchWithRetries(
  client: RawClient,
  operations: readonly BatchOperation[],
  retryOptions: RetryOptions,
): Promise<Map<string, ReadResult | CircletError>> {
  const results = new Map<string, ReadResult | CircletError>();
  let pending = operations;
  let last: CircletError | undefined;
  const attempt = async (): Promise<void> => {
    const replies = await client.batch(pending);
    pending = pending.filter(({ key }, at) => {
      const reply = replies[at] as ReadResult | CircletError;
      results.set(key, reply);
      return isRetryable(reply);
    });
    last = replies.find(isRetryable);
    if (last !== undefined) throw last;
  };
  await retry(attempt, retryOptions).catch((error: unknown) => {
    // The results hold the last error of every operation.
    if (error !== last && !(error instanceof Interrupted)) throw error;
  });
  return results;
}

function isRetryable(result: ReadResult | CircletError): result is CircletError {
  return result instanceof CircletError && result.retryable;
}

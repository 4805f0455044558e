import { asCircletError } from '@circlet/client/errors.ts';
import { CircletError, type KeyPage, type RawClient, type ReadResult } from '@circlet/client/index.ts';
import { SIBLING_ROUNDS_MAX } from './client-results.ts';
import { isInterruption, withRetry } from './with-retry.ts';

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
  /** Runs a batch, and retries only the operations that failed transiently. Returns the results of the others. */
  const run = async (op: 'get' | 'delete', some: readonly Listed[]): Promise<Map<string, ReadResult>> => {
    const succeeded = new Map<string, ReadResult>();
    let operations = some.map(({ key, context }) => ({
      op,
      bucket,
      key,
      ...(op === 'delete' && { context }),
    }));
    const error = await lastError(retry, async () => {
      const results = await client.batch(operations);
      for (const [at, { key }] of operations.entries()) {
        const result = results[at] as ReadResult | CircletError;
        if (result instanceof CircletError) errors.set(key, result);
        else {
          errors.delete(key);
          succeeded.set(key, result);
        }
      }
      operations = operations.filter(({ key }) => errors.get(key)?.retryable);
      if (operations[0] !== undefined) throw errors.get(operations[0].key);
    });
    // A retryable error is that of an operation, and is recorded.
    if (error?.retryable === false) throw error;
    return succeeded;
  };
  let pending = keys;
  for (let round = 0; round < SIBLING_ROUNDS_MAX && pending.length > 0; round++) {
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
  await Promise.all(Array.from({ length: ATOMIC_REQUESTS_MAX }, work));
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

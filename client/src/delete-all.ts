import { BatchError, CircletError, invalidParameter, withOutcome } from './errors.ts';
import { BATCH_OPERATIONS_MAX } from './limits.ts';
import type { CallOptions } from './types.ts';

export interface DeleteAllOptions extends CallOptions {
  /** Leave it out to delete every key. An empty or undefined prefix is refused, because it is likely an unset variable. */
  readonly prefix?: string;
  /** Called after each batch, also one that failed in part, with the number of keys deleted so far. */
  readonly onProgress?: ((progress: { readonly deleted: number }) => void) | undefined;
}

/** The part of a bucket handle that `deleteAll` needs. */
interface Keys {
  keys(options: DeleteAllOptions): AsyncIterable<string>;
  deleteMany(keys: readonly string[], options: CallOptions): Promise<void>;
}

export async function deleteAll(bucket: Keys, options: DeleteAllOptions): Promise<number> {
  let deleted = 0;
  try {
    check(options);
    for await (const keys of inBatches(bucket.keys(options))) {
      const error = await bucket.deleteMany(keys, options).catch(asBatchError);
      deleted += keys.length - (error?.errors.size ?? 0);
      options.onProgress?.({ deleted });
      if (error !== undefined) throw error;
    }
    return deleted;
  } catch (error) {
    if (!(error instanceof CircletError)) throw error;
    throw withOutcome(error, deleted > 0 ? 'unknown' : (error.outcome ?? 'none'));
  }
}

/** A mistake here would delete the whole bucket. */
function check(options: DeleteAllOptions): void {
  if ('prefix' in options && (typeof options.prefix !== 'string' || options.prefix === ''))
    throw invalidParameter(
      'The prefix must be a string that is not empty. Leave it out to delete every key.',
    );
}

async function* inBatches(keys: AsyncIterable<string>): AsyncGenerator<string[]> {
  const batch: string[] = [];
  for await (const key of keys) if (batch.push(key) === BATCH_OPERATIONS_MAX) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}

function asBatchError(error: unknown): BatchError {
  if (error instanceof BatchError) return error;
  throw error;
}

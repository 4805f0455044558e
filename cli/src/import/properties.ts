import { isDeepStrictEqual } from 'node:util';
import { CircletError, type RawClient } from '@circlet/client/index.ts';
import { EXIT } from '../output/exit-codes.ts';
import { explain, explaining, Failure } from '../output/failure.ts';
import { formatCount, printable } from '../output/human.ts';
import { showLine } from '../output/progress-display.ts';
import { grantedBuckets } from '../support/grants.ts';
import { withRetry } from '../support/with-retry.ts';
import type { PropertiesLine } from './read/export-line.ts';
import type { SenderOptions } from './sender.ts';
import { orError } from './writes.ts';

export interface RestoredProperties {
  /** Buckets that now have the properties of the export. */
  readonly stored: number;
  /** Buckets with other properties, which `--if-absent` left alone. */
  readonly kept: number;
  /** A message for each bucket whose properties were not stored. */
  readonly failures: readonly string[];
}

/**
 * Fails if {@link restoreProperties} would lack the right for one of the lines. An import checks this before it stores keys,
 * because a second run with another token would store each of them again, as a sibling.
 */
export async function checkMayRestore(
  client: RawClient,
  lines: readonly PropertiesLine[],
  { mode, retryForMs }: { readonly mode: SenderOptions['mode']; readonly retryForMs: number },
): Promise<void> {
  if (lines.length === 0) return;
  const read = <T>(call: () => Promise<T>): Promise<T> =>
    explaining('check the rights of the token', withRetry(call, retryForMs));
  const patterns = (await read(() => grantedBuckets(client)))('admin');
  const denied = lines.filter(
    ({ bucket }) =>
      !patterns.some((each) => (each.endsWith('*') ? bucket.startsWith(each.slice(0, -1)) : each === bucket)),
  );
  if (denied.length === 0) return;
  const present = new Map(
    (await read(() => client.buckets())).map(({ bucket, properties }) => [bucket, properties]),
  );
  const line = denied.find(
    ({ bucket, properties }) =>
      !present.has(bucket) || (mode !== 'ifAbsent' && !isDeepStrictEqual(present.get(bucket), properties)),
  );
  if (line === undefined) return;
  throw new Failure(
    `cannot store the properties of ${printable(line.bucket)}: the token lacks "admin" on that bucket. Use a token that has it.`,
    EXIT.failure,
  );
}

/**
 * Stores the properties from an export of all buckets. This follows the keys, because `valueBytes` would refuse the
 * larger values that a bucket may still hold. Like an atomic key, a bucket keeps other properties unless the mode is `replace`.
 */
export async function restoreProperties(
  client: RawClient,
  lines: readonly PropertiesLine[],
  {
    mode,
    retryForMs,
    stop,
  }: { readonly mode: SenderOptions['mode']; readonly retryForMs: number; readonly stop: AbortSignal },
): Promise<RestoredProperties> {
  const restored = { stored: 0, kept: 0, failures: [] as string[] };
  if (lines.length === 0) return restored;
  const display = showLine(
    () => `stored the properties of ${formatCount(restored.stored)} of ${formatCount(lines.length)} buckets`,
  );
  try {
    const buckets = await withRetry(() => client.buckets(), retryForMs);
    const present = new Map(buckets.map(({ bucket, properties }) => [bucket, properties]));
    for (const { bucket, properties } of lines) {
      if (stop.aborted) break;
      const action = `store the properties of ${printable(bucket)}`;
      if (isDeepStrictEqual(present.get(bucket), properties)) restored.stored++;
      else if (present.has(bucket) && mode === 'ifAbsent') restored.kept++;
      else if (present.has(bucket) && mode === 'add')
        restored.failures.push(
          `cannot ${action}: it has others. --replace overwrites them, and --if-absent keeps them.`,
        );
      else {
        const result = await orError(withRetry(() => client.setBucket(bucket, properties), retryForMs));
        if (!(result instanceof CircletError)) restored.stored++;
        // Any other error would meet the remaining buckets too.
        else if (result.status === 400 || result.status === 403)
          restored.failures.push(explain(action, result).message);
        else throw result;
      }
    }
  } catch (error) {
    if (!(error instanceof CircletError)) throw error;
    restored.failures.push(
      `${explain('store the remaining properties', error).message} Run the import again.`,
    );
  } finally {
    display.stop();
  }
  return restored;
}

import { asCircletError, BatchError, type CircletError } from '../errors.ts';

/** Half of a client's default connections, so that its other calls are not held up. */
const IN_FLIGHT_MAX = 32;

/**
 * Runs a call for each key. It returns the results that are not undefined, in
 * the order of the keys, or throws a BatchError with them.
 */
export async function forEachKey<T>(
  bucket: string,
  keys: readonly string[],
  call: (key: string) => Promise<T | undefined>,
  inFlightMax = IN_FLIGHT_MAX,
): Promise<Map<string, T>> {
  const results = new Map<string, T | undefined>();
  const errors = new Map<string, CircletError>();
  const waiting = keys.values();
  const work = async (): Promise<void> => {
    for (const key of waiting) {
      try {
        results.set(key, await call(key));
      } catch (error) {
        errors.set(key, asCircletError(error));
      }
    }
  };
  await Promise.all(Array.from({ length: inFlightMax }, work));
  const values = new Map<string, T>();
  for (const key of keys) {
    const value = results.get(key);
    if (value !== undefined) values.set(key, value);
  }
  if (errors.size > 0) throw new BatchError(bucket, keys.length, errors, values);
  return values;
}

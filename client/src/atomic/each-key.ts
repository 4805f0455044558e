import { asCircletError } from '../errors.ts';
import type { Errors } from '../parts.ts';

/** Half of a client's default connections, so that its other calls are not held up. */
const IN_FLIGHT_MAX = 32;

/** Runs a call for each key, and returns the errors of those that have failed. */
export async function forEachKey(
  keys: readonly string[],
  call: (key: string) => Promise<unknown>,
  inFlightMax = IN_FLIGHT_MAX,
): Promise<Errors> {
  const errors: Errors = new Map();
  const waiting = keys.values();
  const work = async (): Promise<void> => {
    for (const key of waiting) {
      try {
        await call(key);
      } catch (error) {
        errors.set(key, asCircletError(error));
      }
    }
  };
  await Promise.all(Array.from({ length: inFlightMax }, work));
  return errors;
}

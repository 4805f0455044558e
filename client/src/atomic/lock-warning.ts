import type { CircletError } from '../errors.ts';

/** A coordinator restarts within this time, which deserves no warning. */
const QUIET_MS = 5_000;

/**
 * A wait for a lock outlasts any outage, and a wrong URL looks like one. Returns a function that takes the error of
 * each try, or undefined if the lock was only held, and warns once per outage.
 */
export function outageWarning(bucket: string): (error: CircletError | undefined) => void {
  let warnsAtMs: number | undefined;
  return (error) => {
    if (error === undefined) {
      warnsAtMs = undefined;
      return;
    }
    warnsAtMs ??= performance.now() + QUIET_MS;
    if (performance.now() < warnsAtMs) return;
    warnsAtMs = Number.POSITIVE_INFINITY;
    // oxlint-disable-next-line no-console
    console.warn(
      `circlet: the wait for a lock in bucket ${JSON.stringify(bucket)} goes on after the error ${JSON.stringify(error.message)}`,
    );
  };
}

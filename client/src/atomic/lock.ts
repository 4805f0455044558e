import { fromUtf8, toUtf8 } from '../bytes.ts';
import { CircletError, invalidParameter, withOutcome } from '../errors.ts';
import { pause } from '../transport/retry.ts';
import { randomName } from '../writes/writers.ts';
import type { AtomicKey } from './atomic-key.ts';
import { backoffMs } from './backoff.ts';
import type { Lanes } from './lanes.ts';
import { type Claim, Lease, stopwatch } from './lease.ts';
import type { LockOptions } from './types.ts';

/**
 * A lock is an atomic key with a TTL. Its value is unique to one attempt at creating it, so after a lost
 * response a read shows whether that attempt holds the lock.
 */

const TTL_SECONDS = 15;
/** Timers take at most 24 days. */
const TTL_SECONDS_MAX = 86_400;

export async function acquire(target: AtomicKey, lanes: Lanes, given: LockOptions): Promise<Lease> {
  const { ttlSeconds = TTL_SECONDS, waitMs = Number.POSITIVE_INFINITY, renew = true, ...request } = given;
  if (!Number.isInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX)
    throw invalidParameter(`The ttlSeconds of a lock must be a whole number from 1 to ${TTL_SECONDS_MAX}.`);
  if (typeof waitMs !== 'number' || !(waitMs >= 0))
    throw invalidParameter('waitMs must be a number, 0 or more.');
  if (typeof renew !== 'boolean') throw invalidParameter('renew must be true or false.');
  const waitedMs = stopwatch();
  /** The values of the attempts that may have created the key, or may still do so. */
  const inDoubt = new Set<string>();

  const create = async (): Promise<Claim | undefined> => {
    const value = JSON.stringify({ holder: randomName() });
    const ageMs = stopwatch();
    try {
      const options = { ...request, ttlSeconds, contentType: 'application/json' };
      const version = await target.swap(undefined, toUtf8(value), options);
      return version && { ...version, value, ageMs };
    } catch (error) {
      if (!(error instanceof CircletError) || error.outcome !== 'unknown') throw error;
      inDoubt.add(value);
      if (!error.retryable && error.code !== 'precondition_failed') throw error;
      return await recognise();
    }
  };

  /** Reading is cheaper for the cluster than a refused write, so a waiter writes only when the key is free. */
  const recognise = async (ifFree?: () => Promise<Claim | undefined>): Promise<Claim | undefined> => {
    const found = await target.read(request);
    if (found === undefined) return await ifFree?.();
    const value = fromUtf8(found.value) ?? '';
    return inDoubt.has(value) ? { ...found, value, ageMs: waitedMs } : undefined;
  };

  try {
    for (let attempt = 1; ; attempt++) {
      const claim = await lanes.exclusive(
        target.path,
        request.signal,
        attempt === 1 ? create : () => recognise(create),
      );
      if (claim !== undefined) inDoubt.add(claim.value);
      const lease = claim && (await Lease.begin(target, claim, { ...request, ttlSeconds, renew }));
      if (lease !== undefined) return lease;
      const leftMs = waitMs - waitedMs();
      if (leftMs <= 0)
        throw new CircletError(
          `A lock in bucket ${JSON.stringify(target.bucket)} was not free within ${waitMs} ms.`,
          { code: 'lock_held', retryable: true },
        );
      await pause(Math.min(leftMs, backoffMs(attempt)), request.signal);
    }
  } catch (error) {
    throw inDoubt.size > 0 ? withOutcome(error, 'unknown') : error;
  }
}

import { fromUtf8, toUtf8 } from '../bytes.ts';
import { CircletError, invalidParameter, withOutcome } from '../errors.ts';
import { within } from '../transport/deadline.ts';
import { pause } from '../transport/retry.ts';
import type { RequestOptions } from '../types.ts';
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

/** Time for the request that is in flight when `waitMs` ends, and for a single try while a replica fails over. */
const LAST_REQUEST_MS = 500;
const LIMIT_MS_MIN = 2_000;

export async function acquire(target: AtomicKey, lanes: Lanes, given: LockOptions): Promise<Lease> {
  const { ttlSeconds = TTL_SECONDS, waitMs = Number.POSITIVE_INFINITY, renew = true, ...request } = given;
  if (!Number.isInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > TTL_SECONDS_MAX)
    throw invalidParameter(`The ttlSeconds of a lock must be a whole number from 1 to ${TTL_SECONDS_MAX}.`);
  const limitMs = Math.max(LIMIT_MS_MIN, waitMs + LAST_REQUEST_MS);
  return await within(limitMs, `waitMs of ${waitMs}`, request, (bounded) =>
    waitFor(target, lanes, { ttlSeconds, waitMs, renew }, bounded),
  );
}

async function waitFor(
  target: AtomicKey,
  lanes: Lanes,
  {
    ttlSeconds,
    waitMs,
    renew,
  }: { readonly ttlSeconds: number; readonly waitMs: number; readonly renew: boolean },
  request: RequestOptions,
): Promise<Lease> {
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
      return await recognise(() => (error.retryable ? Promise.reject(error) : Promise.resolve(undefined)));
    }
  };

  /** Reading is cheaper for the cluster than a refused write, so a waiter writes only when the key is free. */
  const recognise = async (ifFree?: () => Promise<Claim | undefined>): Promise<Claim | undefined> => {
    const found = await target.read(request);
    if (found === undefined) return await ifFree?.();
    const value = fromUtf8(found.value) ?? '';
    return inDoubt.has(value) ? { ...found, value, ageMs: waitedMs } : undefined;
  };

  /** Returns the lease, undefined if the lock is held, or an error that may pass. */
  const tryOnce = async (isFirst: boolean): Promise<Lease | CircletError | undefined> => {
    try {
      const claim = await lanes.exclusive(
        target.path,
        request.signal,
        isFirst ? create : () => recognise(create),
      );
      if (claim === undefined) return undefined;
      inDoubt.add(claim.value);
      return await Lease.begin(target, claim, { ...request, ttlSeconds, renew });
    } catch (error) {
      if (error instanceof CircletError && error.retryable) return error;
      throw error;
    }
  };

  try {
    let wasHeld = false;
    for (let attempt = 1; ; attempt++) {
      const result = await tryOnce(attempt === 1);
      if (result instanceof Lease) return result;
      // A last poll that was cut short says nothing new.
      wasHeld = result === undefined || (wasHeld && request.signal?.aborted === true);
      const leftMs = waitMs - waitedMs();
      if (leftMs <= 0) {
        const message = `A lock in bucket ${JSON.stringify(target.bucket)} was not free within ${waitMs} ms.`;
        throw wasHeld
          ? new CircletError(message, { code: 'lock_held', retryable: true, cause: result })
          : result;
      }
      const delayMs = Math.min(leftMs, backoffMs(attempt) + (result?.retryAfterMs ?? 0));
      await pause(delayMs, request.signal);
    }
  } catch (error) {
    throw inDoubt.size > 0 ? withOutcome(error, 'unknown') : error;
  }
}

import { keepsTtlAfterRead } from '../change.ts';
import type { TtlOptions } from '../types.ts';
import type { Target } from './handles.ts';

/** What a key's steps do to its expiry. `ttlSeconds` and `keepTtl` are those of the step that decides it first. */
export interface Expiry extends TtlOptions {
  /** The lifetime that the key gets if that step leaves it without an expiry, or 0. */
  readonly fallbackSeconds: number;
}

export function expiryOf({ options }: Target, { ttlSeconds, keepTtl }: TtlOptions): Expiry {
  // A count may be given as digits.
  const given: unknown = ttlSeconds ?? options.ttlSeconds;
  const seconds = given === undefined ? undefined : Number(given);
  return { ttlSeconds: seconds, keepTtl, fallbackSeconds: (keepTtl && seconds) || 0 };
}

/** A set that names no TTL keeps the expiry of a value that the caller has read. */
export function afterRead(expiry: Expiry): Expiry {
  return { ...expiry, keepTtl: keepsTtlAfterRead(expiry) };
}

/** For a later step that keeps the expiry. `earlier` is undefined after a delete, which leaves none to keep. */
export function keptExpiry(earlier: Expiry | undefined, later: Expiry): Expiry {
  if (earlier === undefined) return { ttlSeconds: later.ttlSeconds, fallbackSeconds: 0 };
  return { ...earlier, fallbackSeconds: earlier.fallbackSeconds || later.fallbackSeconds };
}

/**
 * The options with which one write does the same as all steps. `exists` is what a check requires of the key.
 * `bucketTtl` takes a request, which only a step without a TTL before one with a fallback needs.
 * If no options suit both a new key and a stored one, `assumeExists` chooses one case, and makes it a condition.
 */
export async function ttlOf(
  op: 'put' | 'patch',
  { ttlSeconds, keepTtl, fallbackSeconds }: Expiry,
  exists: boolean | undefined,
  bucketTtl: () => Promise<number | undefined>,
  assumeExists: () => boolean,
): Promise<TtlOptions> {
  if (fallbackSeconds === 0) return { ttlSeconds, keepTtl };
  const keepsStored = op === 'patch' || keepTtl;
  const ifStored = { ttlSeconds: fallbackSeconds, keepTtl: true };
  if (keepsStored && exists) return ifStored;
  const ifNew = (ttlSeconds ?? (await bucketTtl())) || fallbackSeconds;
  if (keepsStored && ifNew === fallbackSeconds) return ifStored;
  if (!keepsStored || exists === false) return { ttlSeconds: ifNew };
  return assumeExists() ? ifStored : { ttlSeconds: ifNew };
}

import type { KeyState, Sibling } from './key-state.ts';

/**
 * A sibling's `ttlSeconds` has one of two forms. A put's own TTL is a number of seconds. A touch, or a put that keeps
 * an expiry, needs milliseconds and an order (rule 33), and stores an **exact TTL** in the same field:
 *
 *     (1 + the times that a touch has shortened it) * 2^40  +  the lifetime in milliseconds
 *
 * The greater number thus belongs to the touch that wins. Earlier releases read an exact TTL as 34,000 years or more,
 * whereas a new field would make the row unreadable to them.
 */
const EXACT = 2 ** 40;
const FOREVER_MS = EXACT - 1;
/** The number must remain a safe integer. */
export const SHORTENINGS_MAX = 2 ** 13 - 2;
/** Simultaneous touches with one TTL differ by less, and do not count as shortening each other. */
const SHORTENING_MS_MIN = 500;

type Lifetime = Pick<Sibling, 'writtenAtMs' | 'ttlSeconds'>;

export const isExact = (ttlSeconds: number | undefined): ttlSeconds is number =>
  ttlSeconds !== undefined && ttlSeconds >= EXACT;

/** Returns when a value expires, in milliseconds since 1970, or undefined if it never does. */
export function expiryOf({ writtenAtMs, ttlSeconds }: Lifetime): number | undefined {
  if (ttlSeconds === undefined) return undefined;
  if (ttlSeconds < EXACT) return writtenAtMs + ttlSeconds * 1000;
  const lifetimeMs = ttlSeconds % EXACT;
  return lifetimeMs === FOREVER_MS ? undefined : writtenAtMs + lifetimeMs;
}

/** Returns the exact TTL with which a value that was written at `writtenAtMs` expires at `expiresAtMs`. */
export function exactTtl(writtenAtMs: number, expiresAtMs: number, shortenings = 0): number {
  return (1 + shortenings) * EXACT + Math.min(FOREVER_MS, Math.max(0, expiresAtMs - writtenAtMs));
}

/**
 * Returns the sibling with a new expiry, which may be infinite. It wins over the sibling in a merge. Returns undefined if
 * the expiry has been shortened too often.
 */
export function touched(sibling: Sibling, expiresAtMs: number): Sibling | undefined {
  const { writtenAtMs, ttlSeconds } = sibling;
  const beforeMs = expiryOf(sibling) ?? Number.POSITIVE_INFINITY;
  const isShortened = expiresAtMs + SHORTENING_MS_MIN < beforeMs;
  if (!isShortened && expiresAtMs <= beforeMs && (isExact(ttlSeconds) || ttlSeconds === undefined))
    return sibling;
  const shortenings = (isExact(ttlSeconds) ? Math.floor(ttlSeconds / EXACT) - 1 : 0) + (isShortened ? 1 : 0);
  if (shortenings > SHORTENINGS_MAX) return undefined;
  return { ...sibling, ttlSeconds: exactTtl(writtenAtMs, expiresAtMs, shortenings) };
}

/**
 * Returns whether a value's time to live has run out (rule 21). The expiry time is part of the sibling, so all
 * replicas agree on it and none has to write anything. Coordinators read an expired value as a tombstone until
 * the next write of the key, or a reap round, removes it.
 */
export function hasExpired(sibling: Sibling, nowMs: number): boolean {
  return !sibling.deleted && (expiryOf(sibling) ?? Number.POSITIVE_INFINITY) <= nowMs;
}

/**
 * Returns whether the sibling has expired, or is the tombstone that a reap round made of an expired value.
 */
export function isExpired(sibling: Sibling, nowMs: number): boolean {
  return sibling.deleted ? sibling.ttlSeconds !== undefined : hasExpired(sibling, nowMs);
}

/** Returns the remaining time to live, rounded up, or undefined for a value that never expires. */
export function secondsLeft(expiresAtMs: number | undefined, nowMs: number): number | undefined {
  return expiresAtMs === undefined ? undefined : Math.ceil((expiresAtMs - nowMs) / 1000);
}

/** Returns the state with expired values replaced by tombstones, or the same object if none has expired. */
export function asOf(state: KeyState, nowMs: number): KeyState {
  if (!state.siblings.some((sibling) => hasExpired(sibling, nowMs))) return state;
  const siblings = state.siblings.map((sibling) =>
    hasExpired(sibling, nowMs) ? deletionOf(sibling) : sibling,
  );
  return { ...state, siblings };
}

/**
 * Returns the tombstone of an expired value. It keeps the TTL, which marks it as not a client's delete, so
 * responses omit it beside other values.
 */
export function deletionOf({ writeId, dots, writtenAtMs, ttlSeconds }: Sibling): Sibling {
  return { writeId, dots, deleted: true, writtenAtMs, ttlSeconds, check: 0, body: NO_BODY };
}

/** Its CRC-32 is 0. */
const NO_BODY = new Uint8Array(0);

import type { KeyState, Sibling } from './key-state.ts';

/**
 * A sibling's `ttlSeconds` has one of two forms. A put's own TTL is a number of seconds. A touch, or a put that keeps
 * an expiry, needs milliseconds and an order (rule 33), and stores an **exact TTL** in the same field:
 *
 *     rank * 2^40 + the lifetime in milliseconds,   where rank = 1 + the times that a touch has shortened it
 *
 * Earlier releases read an exact TTL as 34,000 years or more, whereas a new field would make the row unreadable to them.
 */
const EXACT = 2 ** 40;
const FOREVER_MS = EXACT - 1;
/** The number must remain a safe integer. */
export const SHORTENINGS_MAX = 2 ** 13 - 2;
/** Simultaneous touches with one TTL differ by less, and do not count as shortening each other. */
const SHORTENING_MS_MIN = 500;

type Lifetime = Pick<Sibling, 'writtenAtMs' | 'ttlSeconds'>;

/** 0 for a plain TTL or none. */
const rankOf = ({ ttlSeconds = 0 }: Lifetime): number => Math.floor(ttlSeconds / EXACT);
const endOf = (lifetime: Lifetime): number => expiryOf(lifetime) ?? Number.POSITIVE_INFINITY;

/** Returns when a value expires, in milliseconds since 1970, or undefined if it never does. */
export function expiryOf({ writtenAtMs, ttlSeconds }: Lifetime): number | undefined {
  if (ttlSeconds === undefined) return undefined;
  if (ttlSeconds < EXACT) return writtenAtMs + ttlSeconds * 1000;
  const lifetimeMs = ttlSeconds % EXACT;
  return lifetimeMs === FOREVER_MS ? undefined : writtenAtMs + lifetimeMs;
}

/** Returns the exact TTL with which a value that was written at `writtenAtMs` expires at `expiresAtMs`. */
export function exactTtl(writtenAtMs: number, expiresAtMs: number, rank = 1): number {
  return rank * EXACT + Math.min(FOREVER_MS, Math.max(0, expiresAtMs - writtenAtMs));
}

/** Returns the TTL that gives a write another timestamp and the same expiry, but at least a second if it is plain. */
export function ttlFrom(writtenAtMs: number, write: Lifetime): number | undefined {
  if (rankOf(write) > 0) return exactTtl(writtenAtMs, endOf(write), rankOf(write));
  return (
    write.ttlSeconds && Math.max(1, write.ttlSeconds - Math.floor((writtenAtMs - write.writtenAtMs) / 1000))
  );
}

/**
 * Returns the TTL for `kept`, the copy of a write that a merge keeps. A touch may have reached either copy, so an exact TTL
 * wins: the one that was shortened more often, and then the later one.
 */
export function mergedTtl(kept: Sibling, other: Sibling): number | undefined {
  if (rankOf(other) === 0 || kept.deleted !== other.deleted) return kept.ttlSeconds;
  const isOtherAhead =
    rankOf(other) === rankOf(kept) ? endOf(other) > endOf(kept) : rankOf(other) > rankOf(kept);
  return isOtherAhead ? ttlFrom(kept.writtenAtMs, other) : kept.ttlSeconds;
}

/**
 * Returns the state in which the values that are live at `nowMs` expire at `expiresAtMs`, which may be infinite. All else
 * stays, so merging it can neither add a sibling nor remove one. Returns undefined if an expiry has been shortened too often.
 *
 * `readMs` is how long the touch took to read the state. A touch with the same TTL that overtook it has set an expiry
 * that is later by up to that time.
 */
export function touched(
  state: KeyState,
  nowMs: number,
  expiresAtMs: number,
  readMs = 0,
): KeyState | undefined {
  const siblings: Sibling[] = [];
  for (const sibling of state.siblings) {
    const isShortened = expiresAtMs + readMs + SHORTENING_MS_MIN < endOf(sibling);
    const isLive = !sibling.deleted && !hasExpired(sibling, nowMs);
    if (!isLive || !(isShortened || expiresAtMs > endOf(sibling))) {
      siblings.push(sibling);
      continue;
    }
    const rank = Math.max(1, rankOf(sibling)) + (isShortened ? 1 : 0);
    if (rank > 1 + SHORTENINGS_MAX) return undefined;
    siblings.push({ ...sibling, ttlSeconds: exactTtl(sibling.writtenAtMs, expiresAtMs, rank) });
  }
  return { ...state, siblings };
}

/**
 * Returns whether a value's time to live has run out (rule 21). The expiry time is part of the sibling, so all
 * replicas agree on it and none has to write anything. Coordinators read an expired value as a tombstone until
 * the next write of the key, or a reap round, removes it.
 */
export function hasExpired(sibling: Sibling, nowMs: number): boolean {
  return !sibling.deleted && endOf(sibling) <= nowMs;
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

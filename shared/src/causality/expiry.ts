import type { KeyState, Sibling } from './key-state.ts';

/**
 * Returns whether a value's time to live has run out (rule 21). The first coordinator fixes the expiry time
 * in the sibling, so all replicas agree on it and none has to write anything. Coordinators read an expired
 * value as a tombstone until the next write of the key, or a reap round, removes it.
 */
export function hasExpired({ deleted, writtenAtMs, ttlSeconds }: Sibling, nowMs: number): boolean {
  return !deleted && ttlSeconds !== undefined && writtenAtMs + ttlSeconds * 1000 <= nowMs;
}

/**
 * Returns whether the sibling has expired, or is the tombstone that a reap round made of an expired value.
 */
export function isExpired(sibling: Sibling, nowMs: number): boolean {
  return sibling.deleted ? sibling.ttlSeconds !== undefined : hasExpired(sibling, nowMs);
}

/** Returns the remaining time to live, rounded up, or undefined for a value without a TTL. */
export function secondsLeft({ writtenAtMs, ttlSeconds }: Sibling, nowMs: number): number | undefined {
  return ttlSeconds === undefined ? undefined : ttlSeconds - Math.floor((nowMs - writtenAtMs) / 1000);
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

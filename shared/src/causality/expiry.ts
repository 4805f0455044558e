import type { KeyState, Sibling } from './key-state.ts';
import { endOf, exactTtl, rankOf, SHORTENINGS_MAX } from './ttl.ts';

/** Simultaneous touches with one TTL differ by less, and do not count as shortening each other. */
const SHORTENING_MS_MIN = 500;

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

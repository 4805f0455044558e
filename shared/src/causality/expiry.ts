import type { KeyState, Sibling } from './key-state.ts';

/**
 * A value with a time to live is one that deletes itself (protocol.md, rule 21). Its expiry is part of it from the first coordinator
 * on, so it comes at the same instant everywhere and changes no replica: a coordinator reads it as a deletion, until the next write
 * of the key or a reap round removes it.
 */
export function hasExpired({ deleted, writtenAtMs, ttlSeconds }: Sibling, nowMs: number): boolean {
  return !deleted && ttlSeconds !== undefined && writtenAtMs + ttlSeconds * 1000 <= nowMs;
}

/** Whether the sibling has expired, or is what a reap round left of one that had. */
export function isExpired(sibling: Sibling, nowMs: number): boolean {
  return sibling.deleted ? sibling.ttlSeconds !== undefined : hasExpired(sibling, nowMs);
}

/** For how much longer it lives, rounded up; undefined for a value that stays. */
export function secondsLeft({ writtenAtMs, ttlSeconds }: Sibling, nowMs: number): number | undefined {
  return ttlSeconds === undefined ? undefined : ttlSeconds - Math.floor((nowMs - writtenAtMs) / 1000);
}

/** The state as it reads at this moment, milliseconds since 1970; the very state while nothing of it has expired. */
export function asOf(state: KeyState, nowMs: number): KeyState {
  if (!state.siblings.some((sibling) => hasExpired(sibling, nowMs))) return state;
  const siblings = state.siblings.map((sibling) =>
    hasExpired(sibling, nowMs) ? deletionOf(sibling) : sibling,
  );
  return { ...state, siblings };
}

/** What a value leaves that has expired: a deletion with a TTL. Nobody made it, so beside other values nothing is said of it. */
export function deletionOf({ writeId, dots, writtenAtMs, ttlSeconds }: Sibling): Sibling {
  return { writeId, dots, deleted: true, writtenAtMs, ttlSeconds, check: 0, body: NO_BODY };
}

/** Its CRC-32 is 0. */
const NO_BODY = new Uint8Array(0);

import type { KeyState, Sibling } from './key-state.ts';
import { endOf, exactTtl, mergedTtl, rankOf, SHORTENINGS_MAX } from './ttl.ts';
import type { WriteId } from './write-id.ts';

/** Simultaneous touches with one TTL differ by less, and do not count as shortening each other. */
export const SHORTENING_MS_MIN = 500;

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
  only?: readonly WriteId[],
): KeyState | undefined {
  const siblings: Sibling[] = [];
  for (const sibling of state.siblings) {
    const isShortened = expiresAtMs + readMs + SHORTENING_MS_MIN < endOf(sibling);
    const isLive = !sibling.deleted && !hasExpired(sibling, nowMs);
    if (
      !isLive ||
      only?.includes(sibling.writeId) === false ||
      !(isShortened || expiresAtMs > endOf(sibling))
    ) {
      siblings.push(sibling);
      continue;
    }
    const rank = Math.max(1, rankOf(sibling)) + (isShortened ? 1 : 0);
    if (rank > 1 + SHORTENINGS_MAX) return undefined;
    siblings.push({ ...sibling, packedTtl: exactTtl(sibling.writtenAtMs, expiresAtMs, rank) });
  }
  return { ...state, siblings };
}

/**
 * Returns `state` with the expiries that a touch has set in an earlier state of the key. Writes and touches that came
 * in between keep their effect. Returns undefined if none of the touched values is still live.
 */
export function touchedLike(state: KeyState, earlier: KeyState, nowMs: number): KeyState | undefined {
  const copyOf = (sibling: Sibling) =>
    sibling.deleted || hasExpired(sibling, nowMs)
      ? undefined
      : earlier.siblings.find(({ writeId }) => writeId === sibling.writeId);
  if (!state.siblings.some(copyOf)) return undefined;
  const siblings = state.siblings.map((sibling) => ({
    ...sibling,
    packedTtl: mergedTtl(sibling, copyOf(sibling) ?? sibling),
  }));
  return { ...state, siblings };
}

/**
 * Returns whether a value's time to live has run out (rule 21). The expiry time is part of the sibling, so all
 * replicas agree on it and none has to write anything. Coordinators read an expired value as a tombstone until
 * a sweep (rule 41) makes it one.
 */
export function hasExpired(
  sibling: Pick<Sibling, 'deleted' | 'writtenAtMs' | 'packedTtl'>,
  nowMs: number,
): boolean {
  return !sibling.deleted && endOf(sibling) <= nowMs;
}

/**
 * Returns whether the sibling has expired, or is the tombstone that was made of an expired value.
 */
export function isExpired(
  sibling: Pick<Sibling, 'deleted' | 'writtenAtMs' | 'packedTtl'>,
  nowMs: number,
): boolean {
  return sibling.deleted ? sibling.packedTtl !== undefined : hasExpired(sibling, nowMs);
}

/**
 * Returns the earlier of `wallMs` and the latest write's timestamp. A value that has expired by then has done so on
 * two clocks, so a single wrong clock removes nothing.
 */
export function expiryTime({ siblings }: KeyState, wallMs: number): number {
  return Math.min(
    wallMs,
    siblings.reduce((latestMs, { writtenAtMs }) => Math.max(latestMs, writtenAtMs), 0),
  );
}

/**
 * Returns the siblings that had expired before the latest write, and so no longer count for the key's ETag. The newest
 * of them is left out while an older value is live, because under last-write-wins it hides that value.
 */
export function outlivedSiblings(state: KeyState, wallMs: number): readonly Sibling[] {
  if (state.siblings.length < 2 || state.siblings.every(({ packedTtl }) => packedTtl === undefined))
    return NONE;
  const nowMs = expiryTime(state, wallMs);
  const byTime = state.siblings.toSorted((a, b) => a.writtenAtMs - b.writtenAtMs);
  // A tombstone keeps the value's expiry, so a sweep does not change the result.
  const expired = byTime.filter((sibling) => endOf(sibling) <= nowMs);
  const oldest = byTime.find((sibling) => endOf(sibling) > nowMs);
  if (oldest === undefined) return NONE;
  const hides = oldest.writtenAtMs <= (expired.at(-1)?.writtenAtMs ?? 0);
  return hides ? expired.slice(0, -1) : expired;
}

const NONE: readonly Sibling[] = [];

/** Returns the siblings as a client sees them at `nowMs`: none that is outlived, and expired ones as tombstones. */
export function siblingsAsOf(state: KeyState, nowMs: number): readonly Sibling[] {
  const outlived = outlivedSiblings(state, nowMs);
  const { siblings } = asOf(state, nowMs);
  return outlived.length === 0
    ? siblings
    : siblings.filter((_, i) => !outlived.includes(state.siblings[i] as Sibling));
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
export function deletionOf({ writeId, dots, writtenAtMs, packedTtl }: Sibling): Sibling {
  return { writeId, dots, deleted: true, writtenAtMs, packedTtl, check: 0, body: NO_BODY };
}

/** Its CRC-32 is 0. */
const NO_BODY = new Uint8Array(0);

import type { Sibling } from '@circlet/client/index.ts';
import {
  HANDOVER_SECONDS,
  handoverSecondsOf,
  holderIn,
  idOfHolder,
} from '@circlet/shared/atomic/lock-format.ts';
import { plural } from '../output/human.ts';

/**
 * Tells locks from data among atomic keys.
 *
 * A coordinator keeps the fencing token in a lock's metadata, so a copy would bring that token back. A handover and the
 * lock of a client up to 0.2.0 have no metadata. Nothing proves that such a value is not the user's, and it is safe to
 * copy, because its token is its revision, which a copy gets anew.
 */

interface Value {
  readonly value: Uint8Array;
  readonly contentType: string;
  readonly meta?: Readonly<Record<string, string>>;
  readonly ttlSeconds?: number | undefined;
}

/** Whether a coordinator has granted this value as a lock. */
export function isGrantedLock(stored: Value): boolean {
  const { token = '', value: _ofHolder, ...other } = stored.meta ?? {};
  return /^(revision|\d+)$/.test(token) && Object.keys(other).length === 0 && hasFormOfLock(stored);
}

export function hasFormOfLock({ value, contentType, ttlSeconds = 0 }: Value): boolean {
  return ttlSeconds > 0 && contentType === 'application/json' && holderIn(value) !== undefined;
}

/** Whether a key that was just read is a lock. Without metadata, its holder must name a handover's TTL, or the key's. */
export function isHeldLock(found: Sibling): boolean {
  if (Object.keys(found.meta).length > 0 || !hasFormOfLock(found)) return isGrantedLock(found);
  const seconds = handoverSecondsOf(idOfHolder(holderIn(found.value) ?? ''));
  // `lastModified` is rounded down to the second.
  const lease = Math.floor(
    (Date.parse(found.expiresAt ?? '') - Date.parse(found.lastModified ?? '')) / 1_000,
  );
  return seconds > 0 && (seconds <= HANDOVER_SECONDS || seconds === lease);
}

export function leftOutLocks(count: number): string {
  return `left out ${plural(count, 'lock')}, because a copy of a lock would bring back a former holder and its fencing token.`;
}

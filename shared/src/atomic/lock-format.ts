import { latin1 } from '../codec/bytes.ts';
import { type FullKey, splitKey } from '../ring/key.ts';
import { isAtomicKey } from './key.ts';

/**
 * How a lock and its queue are stored (rule 47). Both keys are stored data, which coordinators of different releases
 * share, so this format is fixed.
 *
 *    KEY                        {"holder": H}         H: a contender's id, and 11 hex digits for this one ownership
 *    .circlet-lock-queue:KEY    {ID: END, ID: END}    in order of arrival; END is in milliseconds since 1970
 *
 * An id is 16 hex digits, and 5 more with the TTL that a handover to this contender must have.
 */

export const LOCK_QUEUE_PREFIX = '.circlet-lock-queue:';

export function isQueueKey(full: FullKey): boolean {
  return isAtomicKey(full) && latin1(splitKey(full).key).startsWith(LOCK_QUEUE_PREFIX);
}

/** How long a waiter has to accept a handover. */
export const HANDOVER_SECONDS = 3;

const NAME_DIGITS = 16;
const ID_DIGITS = 21;
const HOLDER_DIGITS = 32;

export function contenderId(hex: string, leaseSeconds: number): string {
  const seconds = Math.min(leaseSeconds, HANDOVER_SECONDS);
  return hex.slice(0, NAME_DIGITS) + seconds.toString(16).padStart(ID_DIGITS - NAME_DIGITS, '0');
}

export function handoverSecondsOf(id: string): number {
  return Number.parseInt(id.slice(NAME_DIGITS), 16);
}

/** Ends the holder of an owner that has passed over a reserved place. To earlier releases, these digits are random. */
const OUT_OF_TURN = 'ffff';

export function newHolder(id: string, hex: string, outOfTurn = false): string {
  const holder = id + hex.slice(0, HOLDER_DIGITS - ID_DIGITS);
  if (outOfTurn) return holder.slice(0, -OUT_OF_TURN.length) + OUT_OF_TURN;
  return isOutOfTurn(holder) ? `${holder.slice(0, -1)}0` : holder;
}

/** Whether the places ahead of this owner's still wait for their turn. */
export function isOutOfTurn(holder: string): boolean {
  return holder.endsWith(OUT_OF_TURN);
}

export function idOfHolder(holder: string): string {
  return holder.slice(0, ID_DIGITS);
}

export function lockValue(holder: string): Uint8Array {
  return encoder.encode(JSON.stringify({ holder }));
}

/** Returns undefined if the value is not that of a lock. */
export function holderIn(value: Uint8Array): string | undefined {
  return /^\{"holder":"([0-9a-f]{32})"\}$/.exec(decoder.decode(value))?.[1];
}

/** One contender's entry in a queue. */
export interface Place {
  readonly id: string;
  /** The place gets a turn until then, in milliseconds since 1970. */
  readonly liveUntilMs: number;
  /** It keeps its position until then, for a contender that repeats its request. */
  readonly keptUntilMs: number;
  /** The contender has given up through some coordinator. */
  readonly isWithdrawn: boolean;
  /** The contender waits in its client, and will send a request before its turn. */
  readonly isReserved?: boolean;
}

/** Enough for a client to back off and reach another coordinator. */
const KEPT_MS = 10_000;

/** Returns the END of a withdrawn place. Earlier releases take it for a place that has ended. */
export function withdrawnAt(atMs: number): object {
  return { withdrawn: atMs };
}

/** Returns the END of a place that gets no turn, but keeps its position until then. */
export function reservedUntil(untilMs: number): number {
  return -untilMs;
}

/** Returns undefined if the value is not that of a queue. */
export function placesIn(value: Uint8Array): readonly Place[] | undefined {
  const json = parsed(decoder.decode(value));
  if (typeof json !== 'object' || json === null || Array.isArray(json)) return undefined;
  const entries = Object.entries(json);
  return entries.every(([id]) => isId(id)) ? entries.map(([id, end]) => placeOf(id, end)) : undefined;
}

/** Returns the live and reserved places behind that of the lock's owner. Those up to it have had their turn. */
export function waitingBehind(places: readonly Place[], owner: string | undefined, atMs: number): Place[] {
  const first = places.findIndex(({ id }) => id === owner) + 1;
  return places.slice(first).filter((place) => isWaiting(place, atMs));
}

export function isWaiting({ isReserved, keptUntilMs, liveUntilMs }: Place, atMs: number): boolean {
  return (isReserved ? keptUntilMs : liveUntilMs) > atMs;
}

function placeOf(id: string, end: unknown): Place {
  if (typeof end !== 'number') {
    const atMs = Number((end as { readonly withdrawn?: unknown } | null)?.withdrawn) || 0;
    return { id, liveUntilMs: 0, keptUntilMs: atMs + KEPT_MS, isWithdrawn: true };
  }
  // Earlier releases write 0 for a contender that has left.
  if (end <= 0) return { id, liveUntilMs: 0, keptUntilMs: -end, isWithdrawn: false, isReserved: true };
  return { id, liveUntilMs: end, keptUntilMs: end + KEPT_MS, isWithdrawn: false };
}

function isId(text: string): boolean {
  return /^[0-9a-f]{21}$/.test(text) && handoverSecondsOf(text) > 0;
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

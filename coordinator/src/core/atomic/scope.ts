import { TIMEOUT_MS_DEFAULT } from '@circlet/shared/protocol/limits.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { ClientConnection, Origin } from '../request/origin.ts';

/** What all operations of one request for atomic keys share. */
export interface Scope {
  readonly origin: Origin;
  /** Undefined for work that goes on whether or not anyone waits for it. */
  readonly client?: ClientConnection | undefined;
  /** The time against which expiry is judged, in milliseconds since 1970. */
  readonly atMs: number;
  readonly timeoutMs: number;
  /** By the monotonic clock. */
  readonly deadlineMs: number;
}

export function scopeOf(
  origin: Origin,
  { client, atMs, timeoutMs }: Pick<Scope, 'client' | 'atMs' | 'timeoutMs'>,
  nowMs: number,
): Scope {
  return { origin, client, atMs, timeoutMs, deadlineMs: nowMs + timeoutMs };
}

/** Returns the scope of work on an intent. No client's clock is at hand, so its time lets no value expire. */
export function settlingScope(nowMs: number): Scope {
  return scopeOf('internal', { atMs: 0, timeoutMs: TIMEOUT_MS_DEFAULT }, nowMs);
}

/** Returns when a request stops waiting for others. One that went on later might run into its deadline with an unknown outcome. */
export function lastStartOf({ deadlineMs, timeoutMs }: Scope): number {
  return deadlineMs - timeoutMs / 5;
}

/**
 * Returns the time by which a request judges expiry. It is no earlier than the time by which the last reap round
 * removed expired values, because an owner that kept such a value must not show it to a slow clock (rule 30).
 */
export function clockFor({ topology }: Ring, atMs: number): number {
  return Math.max(atMs, topology.reaped?.expiredMs ?? 0);
}

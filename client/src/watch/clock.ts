import { TIMER_MS_MAX } from '../transport/deadline.ts';
import type { Expiry } from '../types.ts';

export type Timer = ReturnType<typeof setTimeout>;

/** Smaller steps of the wall clock are rounding. */
const STEP_MS_MIN = 100;

/** An expiry that was timed too early by more than this is timed again. */
export const EARLY_MS_MAX = 3_000;

let lastOffsetMs = Infinity;
let sleptMs = 0;

/** A monotonic clock that also counts the time for which the machine slept, which only the wall clock shows. */
export function nowMs(): number {
  const monotonicMs = performance.now();
  const offsetMs = Date.now() - monotonicMs;
  if (offsetMs - lastOffsetMs > STEP_MS_MIN) sleptMs += offsetMs - lastOffsetMs;
  lastOffsetMs = offsetMs;
  return monotonicMs + sleptMs;
}

/** The timer can fire early, for example if the time is a month away, so the callback must check the clock. */
export function timerAt(atMs: number, callback: () => void): Timer {
  return setTimeout(callback, Math.max(0, Math.min(Math.ceil(atMs - nowMs()), TIMER_MS_MAX)));
}

/**
 * Tells how old the events of one stream are, without comparing two machines' clocks. A heartbeat says how long the
 * stream had been open when the coordinator wrote it, and the stream cannot have opened before the client asked for it.
 */
export class StreamClock {
  #openedMs = nowMs();
  #receivedMs = this.#openedMs;
  readonly #sleptMs = sleptMs;
  #hasHeartbeat = false;
  /** `nowMs()` minus the cluster's time. */
  #offsetMs: number | undefined;

  /**
   * Whether the wall clock was set forward between the starts of an earlier stream and this one. `nowMs()` takes that
   * for sleep, but the cluster's time has not passed.
   */
  hasJumpedSince(earlier: StreamClock): boolean {
    const gainedMs = (this.#offsetMs ?? -Infinity) - (earlier.#offsetMs ?? Infinity);
    return Math.min(gainedMs, this.#sleptMs - earlier.#sleptMs) > EARLY_MS_MAX;
  }

  onRequest(): void {
    this.#openedMs = nowMs();
  }

  onChunk(): void {
    this.#receivedMs = nowMs();
  }

  /** Returns the heartbeat's age. */
  onHeartbeat(elapsedMs: number, time: string): number {
    this.#hasHeartbeat = true;
    // Over weeks, a coordinator with a faster clock would otherwise hide a growing delay.
    this.#openedMs = Math.min(this.#openedMs, this.#receivedMs - elapsedMs);
    const writtenMs = this.#openedMs + elapsedMs;
    this.#offsetMs = writtenMs - Date.parse(time);
    return nowMs() - writtenMs;
  }

  /** The time until a value expires, which is negative if it has expired on its way. */
  expiresInMs({ ttlSeconds, expiresAt }: Partial<Expiry>): number {
    if (ttlSeconds === undefined) return Infinity;
    const atMs = Date.parse(expiresAt ?? '');
    const exactMs = atMs + (this.#offsetMs ?? Number.NaN) - nowMs();
    if (!Number.isNaN(exactMs)) return exactMs;
    // The TTL is rounded up. This machine's wall clock only refines its last second.
    const mostMs = (this.#hasHeartbeat ? this.#receivedMs : this.#openedMs) + ttlSeconds * 1000 - nowMs();
    return Number.isNaN(atMs) ? mostMs : Math.max(mostMs - 1000, Math.min(mostMs, atMs - Date.now()));
  }
}

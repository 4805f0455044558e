import { CircletError } from '../errors.ts';
import { nowMs } from './clock.ts';
import type { RawWatchEvent } from './types.ts';

/** Two heartbeats in a row. */
const STALL_TIMEOUT_MS_FIRST = 6_000;

/** A stream that sends changes may be catching up, but its coordinator may also reach only some of the nodes. */
const BUSY_FACTOR = 5;

/** Notices a coordinator that sends heartbeats but does not become current, as when it has lost the cluster. */
export class StallCheck {
  /** It doubles with each stall, so that a long catch-up is not restarted for ever. */
  #stallTimeoutMs = STALL_TIMEOUT_MS_FIRST;
  #behindSinceMs: number | undefined;
  #idleSinceMs: number | undefined;

  onConnect(): void {
    this.#behindSinceMs = this.#idleSinceMs = undefined;
  }

  /** Throws if the watch should try another coordinator. */
  check(event: RawWatchEvent, url: string): void {
    if (event.type !== 'cursor') this.#idleSinceMs = undefined;
    else if (event.current) {
      this.#stallTimeoutMs = STALL_TIMEOUT_MS_FIRST;
      this.onConnect();
    } else {
      const atMs = nowMs() - event.ageMs;
      const idleMs = atMs - (this.#idleSinceMs ??= atMs);
      const behindMs = event.cursor === undefined ? 0 : atMs - (this.#behindSinceMs ??= atMs);
      if (Math.max(idleMs, behindMs / BUSY_FACTOR) < this.#stallTimeoutMs) return;
      this.#stallTimeoutMs *= 2;
      const message = `${url}: the coordinator stays behind, or too few nodes answer it`;
      throw new CircletError(message, { code: 'watch_stalled', retryable: true });
    }
  }
}

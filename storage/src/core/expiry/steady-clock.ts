import type { Now } from '@circlet/shared/host/machine.ts';
import { CLOCK_ERROR_MS } from '@circlet/shared/protocol/limits.ts';

const DOUBT_MS = 3_600_000;

/**
 * The wall clock, except that a jump ahead counts only after it has lasted an hour. Nodes that share a machine or a
 * time server jump together, and a sweep would then free live values.
 */
export class SteadyClock {
  /** Wall time minus monotonic time, as of `trustedAtMs`. */
  private offsetMs = 0;
  private trustedAtMs = Number.NEGATIVE_INFINITY;

  wallMs({ wallMs, monoMs }: Now): number {
    const hasJumped = wallMs - monoMs > this.offsetMs + CLOCK_ERROR_MS;
    if (!hasJumped || monoMs - this.trustedAtMs > DOUBT_MS) {
      this.offsetMs = wallMs - monoMs;
      this.trustedAtMs = monoMs;
    }
    return Math.max(0, Math.floor(monoMs + this.offsetMs));
  }
}

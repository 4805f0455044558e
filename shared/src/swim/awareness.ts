/**
 * Lifeguard's local health score; 0 is healthy. A node that misses expected responses first suspects itself:
 * it probes more slowly and waits longer before accusing others. Unlike in Lifeguard, being accused does not
 * raise the score, because any peer could then slow this node's failure detection with false accusations.
 */
export class Awareness {
  /** 0 (healthy) to max. */
  score = 0;
  private readonly max: number;

  constructor(max: number) {
    this.max = max;
  }

  /** Adds `delta` (negative: better), clamped to [0, max]. */
  add(delta: number): void {
    this.score = Math.min(this.max, Math.max(0, this.score + delta));
  }

  /** Stretches `ms` by the current score, by a factor of 1 to max + 1. */
  scale(ms: number): number {
    return ms * (this.score + 1);
  }
}

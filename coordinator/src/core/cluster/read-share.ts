/** What the coordinator remembers of one node in order to spread reads over the owners (`read/read-plan.ts`). */
export class ReadShare {
  /** The time of the last commit group in which a read chose the node. */
  chosenMs = Number.NEGATIVE_INFINITY;
  /** Higher than the turn of the owners that were chosen longer ago. */
  turn = 0;
  private sampledMs = Number.NEGATIVE_INFINITY;
  private laggedMs = Number.NEGATIVE_INFINITY;
  /** When a reply was last later than a pause explains. */
  private stalledMs = Number.NEGATIVE_INFINITY;
  /** How long reads avoid the node after its last lag. */
  private avoidMs: number = AVOID_MS.min;

  /** Returns whether a read should query the node although it does not need it, and if so records that. */
  takeSample(nowMs: number): boolean {
    if (nowMs - this.sampledMs < SAMPLE_MS) return false;
    this.sampledMs = nowMs;
    return true;
  }

  /** Records that the node was late with a read, refused it, or could not reply authoritatively. */
  recordLag(nowMs: number): void {
    const sinceMs = nowMs - this.laggedMs;
    // A node that lags again as soon as it is tried would use up the hedge budget.
    if (sinceMs >= 2 * this.avoidMs) this.avoidMs = AVOID_MS.min;
    else if (sinceMs >= this.avoidMs) this.avoidMs = Math.min(AVOID_MS.max, 2 * this.avoidMs);
    this.laggedMs = nowMs;
  }

  /**
   * Ends the lag of a node in the coordinator's zone if it has only paused, as a busy node does for a commit. Avoiding it
   * each time would send most values across zones.
   */
  recordLateNearReply(tookMs: number, nowMs: number): void {
    if (tookMs >= PAUSE_MS) this.stalledMs = nowMs;
    else if (nowMs - this.stalledMs >= 2 * this.avoidMs) this.laggedMs = Number.NEGATIVE_INFINITY;
  }

  /** Whether the node lagged a moment ago, or has sent nothing since it did. `heardMs` is its last message. */
  isLagging(nowMs: number, heardMs: number): boolean {
    return nowMs - this.laggedMs < this.avoidMs || heardMs < this.laggedMs;
  }
}

/**
 * Samples are limited by time rather than by share: a quiet cluster can afford to query every owner, and a
 * busy one should not send a frame to every node in every commit group.
 */
const SAMPLE_MS = 100;
/** Long beside the hedge delay, so that few reads wait for a slow node before its median shows it as slow. */
const AVOID_MS = { min: 200, max: 1_600 } as const;
/** A busy node pauses for up to this long, for example for a commit. */
export const PAUSE_MS = 25;

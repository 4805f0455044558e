/** What the coordinator remembers of one node in order to spread reads over the owners (`read/read-plan.ts`). */
export class ReadShare {
  /** The time of the last commit group in which a read chose the node. */
  chosenMs = Number.NEGATIVE_INFINITY;
  /** Higher than the turn of the owners that were chosen longer ago. */
  turn = 0;
  private sampledMs = Number.NEGATIVE_INFINITY;

  /** Returns whether a read should query the node although it does not need it, and if so records that. */
  takeSample(nowMs: number): boolean {
    if (nowMs - this.sampledMs < SAMPLE_MS) return false;
    this.sampledMs = nowMs;
    return true;
  }
}

/**
 * Samples are limited by time rather than by share: a quiet cluster can afford to query every owner, and a
 * busy one should not send a frame to every node in every commit group.
 */
const SAMPLE_MS = 100;

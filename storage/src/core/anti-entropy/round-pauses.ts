/** Puts off rounds while hints or missed writes are delivered, because a round would search the disks for the same rows. */
export class RoundPauses {
  private behindUntilMs = Number.NEGATIVE_INFINITY;
  /** Since when each round has been put off. */
  private readonly pausedSinceMs = new Map<string, number>();

  /** Records that a peer has this many rows left to deliver to this node. It says so every second. */
  onBacklog(rows: number, nowMs: number): void {
    if (rows >= BACKLOG_MIN) this.behindUntilMs = nowMs + BACKLOG_TTL_MS;
  }

  isBehind(nowMs: number): boolean {
    return nowMs < this.behindUntilMs;
  }

  /** Returns whether to skip a round that is due. `backlog` is what this node has left to deliver to that peer. */
  skips(round: string, backlog: number, nowMs: number): boolean {
    if (!this.isBehind(nowMs) && backlog < BACKLOG_MIN) {
      this.pausedSinceMs.delete(round);
      return false;
    }
    const sinceMs = this.pausedSinceMs.get(round) ?? nowMs;
    this.pausedSinceMs.set(round, sinceMs);
    return nowMs - sinceMs < PAUSE_MS_MAX;
  }
}

/** Fewer rows arrive before a round could find them. */
const BACKLOG_MIN = 100;
const BACKLOG_TTL_MS = 3_000;
/** A delivery that never ends must not stop the trees, which are the guarantee. */
const PAUSE_MS_MAX = 30 * 60_000;

/** Enough to share an fsync, few enough to stay responsive. */
const EVENTS_MAX = 512;
const EVENTS_MIN = 32;
/** Half the timeout of a gossip probe, which waits for the commit in progress. */
const COMMIT_MS = 150;
const SYNC_MS_MAX = 300;
const MEDIAN_STEP = 1.1;
/** The time of so few events is mostly that of the sync. */
const FEW_EVENTS = 4;

/** Limits the events in a commit group to what the disk has lately committed in about `COMMIT_MS`. */
export class GroupLimit {
  events = EVENTS_MAX;
  /** What even a small group takes. Smaller groups would not save that time, and only lower the throughput. */
  private syncMs = 0;

  /** Follows the median time of a group of `FEW_EVENTS`. It moves in small steps, so that one stall hardly shows. */
  usualSyncMs = 0;

  get isLowered(): boolean {
    return this.events < EVENTS_MAX;
  }

  record(events: number, tookMs: number, wasHeld: boolean): void {
    if (wasHeld && events <= EVENTS_MIN) this.syncMs = Math.min(SYNC_MS_MAX, tookMs);
    if (wasHeld) this.followMedian(events, tookMs);
    const budgetMs = Math.max(COMMIT_MS, 1.25 * this.syncMs);
    if (tookMs > budgetMs) this.events = Math.max(EVENTS_MIN, Math.floor((events * budgetMs) / tookMs));
    else if (events >= this.events) this.events = Math.min(EVENTS_MAX, Math.ceil(1.125 * this.events));
  }

  /** A larger group gives only bounds: few events would have taken no longer, and at least their share. */
  private followMedian(events: number, tookMs: number): void {
    if (this.usualSyncMs === 0) this.usualSyncMs = Math.min(SYNC_MS_MAX, tookMs);
    else if (tookMs < this.usualSyncMs) this.usualSyncMs /= MEDIAN_STEP;
    else if (tookMs * Math.min(1, FEW_EVENTS / events) > this.usualSyncMs) this.usualSyncMs *= MEDIAN_STEP;
  }
}

const REST_FACTOR = 10;

/** Keeps a view that loads by itself to a tenth of the coordinator's time, however much there is to load. */
export class Pace {
  private lastMs = 0;

  /**
   * Returns how long to rest after a load that took `tookMs`. The faster of the last two counts: a single slow one comes
   * from a stall, after which the view has the most to show.
   */
  restAfter(tookMs: number): number {
    const usualMs = Math.min(tookMs, this.lastMs);
    this.lastMs = tookMs;
    return REST_FACTOR * usualMs;
  }
}

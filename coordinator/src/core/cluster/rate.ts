/** The rate is averaged over this many lengths of a queue, because replies come in bursts of about one. */
const AVERAGED_QUEUES = 8;
/** With a longer average, a window on a slow disk would open too late for a burst. */
const AVERAGED_MS_MAX = 200;

/** A moving average of completions. By Little's law, it tells how many requests make a queue of a given time. */
export class Rate {
  private perMs = 0;
  private lastMs = 0;

  add(completed: number, nowMs: number, queueMs: number): void {
    const averagedMs = Math.min(AVERAGED_MS_MAX, AVERAGED_QUEUES * queueMs);
    if (nowMs > this.lastMs) this.perMs *= Math.exp((this.lastMs - nowMs) / averagedMs);
    this.perMs += completed / averagedMs;
    this.lastMs = nowMs;
  }

  completedIn(ms: number): number {
    return this.perMs * ms;
  }
}

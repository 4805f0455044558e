/** Well below the wait for a silent lead, so that a queue causes no duplicate attempts. */
const QUEUE_MS = 400;
/** So few writes are no queue, however slow the node or the network is. */
const PENDING_MIN = 32;
/** How long the window applies after a slow reply. */
const LIMITED_MS = 2_000;

/**
 * Limits the writes that wait at a slow node to as many as it completes in `QUEUE_MS`. A node that replies promptly has
 * no limit, so a burst on an idle cluster is not refused.
 */
export class WriteWindow {
  /** The write requests that the node has not replied to. */
  pending = 0;
  /** The number of replies, decaying with `QUEUE_MS` as its time constant. */
  private completed = 0;
  private repliedMs = 0;
  /** When the newest request that has a reply was sent. */
  private passedMs = Number.NEGATIVE_INFINITY;
  private slowMs = Number.NEGATIVE_INFINITY;

  recordReply(sentMs: number, nowMs: number): void {
    if (nowMs > this.repliedMs) this.completed *= Math.exp((this.repliedMs - nowMs) / QUEUE_MS);
    this.completed++;
    this.passedMs = Math.max(this.passedMs, sentMs);
    this.repliedMs = nowMs;
    // The lower threshold keeps the window in force while it is what keeps the queue short.
    if (nowMs - sentMs > (this.isFull(nowMs) ? QUEUE_MS / 2 : QUEUE_MS)) this.slowMs = nowMs;
  }

  /** A request is probably lost, and in no queue, if the node has replied to a much later one. */
  isQueued(sentMs: number): boolean {
    return sentMs > this.passedMs - QUEUE_MS;
  }

  isFull(nowMs: number): boolean {
    return nowMs - this.slowMs < LIMITED_MS && this.pending > Math.max(PENDING_MIN, this.completed);
  }
}

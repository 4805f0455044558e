/** Tells background work whether this node serves clients, or may use all of its time. */
export class ClientActivity {
  private lastRequestMs = Number.NEGATIVE_INFINITY;

  /** Records a read, write or listing from a coordinator. */
  onRequest(nowMs: number): void {
    this.lastRequestMs = nowMs;
  }

  isIdle(nowMs: number): boolean {
    return nowMs - this.lastRequestMs >= IDLE_AFTER_MS;
  }
}

/** Only the first request after such a pause can wait behind work that runs at full speed. */
const IDLE_AFTER_MS = 1_000;

/**
 * A response timeout that adapts to a slow peer. A response to an abandoned request shows that the peer is
 * slow rather than gone, so the timeout doubles. It shrinks again with each timely response. Request ids must
 * increase.
 */
export class AdaptiveTimeout {
  ms: number;
  private readonly minMs: number;
  private readonly maxMs: number;
  /** The first request that timed out since the last timely response. */
  private firstTimedOut = Number.POSITIVE_INFINITY;

  constructor(minMs: number, maxMs: number) {
    this.ms = this.minMs = minMs;
    this.maxMs = maxMs;
  }

  onTimeout(requestId: number): void {
    this.firstTimedOut = Math.min(this.firstTimedOut, requestId);
  }

  /** Records a page of a response to a request that is no longer outstanding. */
  onLateResponse(requestId: number): void {
    if (requestId < this.firstTimedOut) return;
    // Double once per response, not once per page.
    this.firstTimedOut = requestId + 1;
    this.ms = Math.min(2 * this.ms, this.maxMs);
  }

  onResponse(): void {
    this.firstTimedOut = Number.POSITIVE_INFINITY;
    this.ms = Math.max(this.minMs, 0.75 * this.ms);
  }
}

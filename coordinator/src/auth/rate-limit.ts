/** A token bucket that allows `perSecond` requests a second, in bursts of up to one second's worth. */
export class RateLimiter {
  private readonly perSecond: number;
  private left: number;
  private atMs: number;

  constructor(perSecond: number, nowMs: number) {
    this.perSecond = perSecond;
    this.left = Math.max(1, perSecond);
    this.atMs = nowMs;
  }

  /** Takes one request from the bucket and returns 0, or returns the milliseconds until one is available. */
  take(nowMs: number): number {
    const earned = ((nowMs - this.atMs) / 1000) * this.perSecond;
    this.left = Math.min(Math.max(1, this.perSecond), this.left + earned);
    this.atMs = nowMs;
    if (this.left < 1) return Math.ceil(((1 - this.left) / this.perSecond) * 1000);
    this.left--;
    return 0;
  }
}

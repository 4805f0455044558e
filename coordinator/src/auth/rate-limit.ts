/** So many requests a second, and as many at once when none were made for a second. */
export class Allowance {
  private readonly perSecond: number;
  private left: number;
  private atMs: number;

  constructor(perSecond: number, nowMs: number) {
    this.perSecond = perSecond;
    this.left = Math.max(1, perSecond);
    this.atMs = nowMs;
  }

  /** Milliseconds until there is room for another request; 0: this one has been taken. */
  take(nowMs: number): number {
    const earned = ((nowMs - this.atMs) / 1000) * this.perSecond;
    this.left = Math.min(Math.max(1, this.perSecond), this.left + earned);
    this.atMs = nowMs;
    if (this.left < 1) return Math.ceil(((1 - this.left) / this.perSecond) * 1000);
    this.left--;
    return 0;
  }
}

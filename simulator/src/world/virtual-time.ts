import { TimerQueue } from '@circlet/shared/host/timer-queue.ts';

/** A world's clock and event queue. Time jumps from one scheduled event to the next. */
export class VirtualTime {
  /** Fractional milliseconds since the world was created. */
  nowMs = 0;
  private readonly queue = new TimerQueue<() => void>();

  after(ms: number, run: () => void): void {
    this.queue.push(this.nowMs + ms, run);
  }

  at(ms: number, run: () => void): void {
    this.queue.push(Math.max(ms, this.nowMs), run);
  }

  /**
   * Runs the next event that is due by `untilMs`. If there is none, advances the clock to `untilMs` and
   * returns false.
   */
  step(untilMs: number): boolean {
    const dueMs = this.queue.nextMs;
    if (dueMs === undefined || dueMs > untilMs) {
      this.nowMs = Math.max(this.nowMs, untilMs);
      return false;
    }
    this.nowMs = Math.max(this.nowMs, dueMs);
    this.queue.pop(dueMs)?.();
    return true;
  }
}

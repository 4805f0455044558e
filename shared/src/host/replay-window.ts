/**
 * Remembers which frames have been seen, so that duplicates are dropped. A duplicated lead request
 * must not mint a second dot, and a refused one must not run after its client received the outcome "none"
 * (rule 14). The response to the first copy stands.
 *
 * Senders number their frames. For each sender boot the last 65,536 numbers are remembered, and older ones
 * count as seen: that is seconds at the highest rate, and a frame delayed longer is as good as lost. A sender
 * that is silent for longer than any deadline is forgotten; a request that it repeats after that is refused
 * as expired.
 */
export class ReplayWindow {
  private readonly senders = new Map<string, Window>();
  private sweptMs = 0;

  /**
   * Returns whether this sender is new and cannot be tracked. Its frame could be a duplicate, so it must be
   * dropped.
   */
  isFull(boot: string, nowMs: number): boolean {
    this.forgetIdle(nowMs);
    return this.senders.size >= SENDERS_MAX && !this.senders.has(boot);
  }

  /** Records the frame. Returns false if it is a duplicate. */
  isFirst(boot: string, number: number, nowMs: number): boolean {
    this.forgetIdle(nowMs);
    let window = this.senders.get(boot);
    if (window === undefined) {
      window = { highest: -1, heardMs: nowMs, seen: new Uint32Array(NUMBERS / 32) };
      this.senders.set(boot, window);
    }
    window.heardMs = nowMs;
    if (number <= window.highest - NUMBERS) return false;
    if (number > window.highest) this.advance(window, number);
    const word = (number % NUMBERS) >>> 5;
    const bit = 1 << (number & 31);
    const before = window.seen[word] as number;
    window.seen[word] = before | bit;
    return (before & bit) === 0;
  }

  /** Marks the numbers between the old highest and the new one as not seen. */
  private advance(window: Window, highest: number): void {
    if (highest - window.highest >= NUMBERS) window.seen.fill(0);
    else {
      for (let n = window.highest + 1; n <= highest; n++) {
        const word = (n % NUMBERS) >>> 5;
        window.seen[word] = (window.seen[word] as number) & ~(1 << (n & 31));
      }
    }
    window.highest = highest;
  }

  private forgetIdle(nowMs: number): void {
    if (nowMs - this.sweptMs < IDLE_MS) return;
    this.sweptMs = nowMs;
    for (const [boot, { heardMs }] of this.senders) if (nowMs - heardMs > IDLE_MS) this.senders.delete(boot);
  }
}

interface Window {
  highest: number;
  heardMs: number;
  /** One bit for each number in the window. */
  readonly seen: Uint32Array;
}

const NUMBERS = 65_536;
/** The most sender boots within two minutes, 32 MB of windows. Only forged boot ids would exceed it. */
export const SENDERS_MAX = 4_096;
/** Twice the longest deadline. */
const IDLE_MS = 120_000;

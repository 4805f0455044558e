/** A checkpoint costs four syncs, whatever its size. */
const FRAMES_MIN = 32;
/** A WAL of 16 MB. */
const FRAMES_MAX = 4_000;
const EVERY_MS_MIN = 25;
const EVERY_MS_MAX = 1_000;
/** Below this rate, larger checkpoints would save less than 3% of a core. */
const BUSY_FRAMES_PER_MS = 2;
/** The interval grows while checkpoints are shorter than this, and shrinks while they are twice as long. */
const SHORT_MS = 20;
/** A volume with a limit on IOPS is fast until its burst is spent, so trying again would stall again. */
const STALL_MS = 50;
const STALL_MS_PER_FRAME = 0.1;
const AFTER_STALL_MS = 60_000;

/**
 * Decides when to checkpoint. A checkpoint blocks the thread while it writes scattered pages, of which a network volume
 * takes only a few in a millisecond. So checkpoints are small and frequent. They grow only for a busy node on a fast
 * disk, where they save CPU by writing a rewritten page once, and neighbouring pages together.
 */
export class CheckpointSchedule {
  private readonly fixedFrames: number | undefined;
  private everyMs = EVERY_MS_MIN;
  private lastMs = 0;
  private stalledAtMs = Number.NEGATIVE_INFINITY;

  /** With `fixedFrames`, the time does not count, so that a test can repeat a run. */
  constructor(fixedFrames?: number) {
    this.fixedFrames = fixedFrames;
  }

  isDue(frames: number, nowMs: number): boolean {
    return frames >= (this.fixedFrames ?? (nowMs - this.lastMs >= this.everyMs ? FRAMES_MIN : FRAMES_MAX));
  }

  record(frames: number, beganMs: number, endedMs: number): void {
    const tookMs = endedMs - beganMs;
    const isBusy = frames >= BUSY_FRAMES_PER_MS * (endedMs - this.lastMs);
    this.lastMs = endedMs;
    if (tookMs > Math.max(STALL_MS, frames * STALL_MS_PER_FRAME)) this.stalledAtMs = endedMs;
    if (endedMs - this.stalledAtMs < AFTER_STALL_MS) this.everyMs = EVERY_MS_MIN;
    else if (!isBusy || tookMs > 2 * SHORT_MS) this.everyMs = Math.max(EVERY_MS_MIN, this.everyMs / 1.5);
    else if (tookMs < SHORT_MS) this.everyMs = Math.min(EVERY_MS_MAX, this.everyMs * 1.5);
  }
}

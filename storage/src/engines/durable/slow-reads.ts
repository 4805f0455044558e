/** A network volume takes longer than this. On a local SSD, the hand-off to another thread would not pay. */
const SLOW_MS = 0.4;
/** A large row takes time even from memory. */
const BYTES_PER_MS = 200_000;
const SLOW_READS = 8;
const AMONG_READS = 256;
/** Prefetching hides the evidence, so it pauses after this time until reads have proved slow again. */
const LASTS_MS = 30_000;

/** Returns the pages of 4 KiB that the process has read past the kernel's cache. The system counts blocks of 512 bytes. */
export const pagesRead = (): number => process.resourceUsage().fsRead / 8;

/** Tells from the time that reads of rows block the thread whether the store has outgrown its memory. */
export class SlowReads {
  private reads = 0;
  private slow = 0;
  /** The process's count of blocks read from disks, as of the last slow read. */
  private blocksRead = 0;
  private untilMs = Number.NEGATIVE_INFINITY;

  areCommon(nowMs: number): boolean {
    return nowMs < this.untilMs;
  }

  record(beganMs: number, endedMs: number, bytes: number): void {
    if (endedMs - beganMs > SLOW_MS + bytes / BYTES_PER_MS) this.recordSlow(endedMs);
    this.reads++;
    if (this.reads === AMONG_READS) this.reads = this.slow = 0;
  }

  /** A read from memory is slow too if the thread waits for a CPU, and prefetching would take more of that CPU. */
  private recordSlow(endedMs: number): void {
    const { fsRead, fsWrite } = process.resourceUsage();
    // Every node writes, so a count of zero means that this system keeps no counts.
    const wasFromMemory = fsWrite > 0 && fsRead === this.blocksRead;
    if (wasFromMemory) return;
    this.blocksRead = fsRead;
    this.slow++;
    if (this.slow === SLOW_READS) this.untilMs = endedMs + LASTS_MS;
  }
}

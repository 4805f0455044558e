import { closeSync, fdatasync, fdatasyncSync, openSync } from 'node:fs';
import { asFailedSync } from './errors.ts';

/**
 * Syncs the WAL, on this thread or in the background, and tells from the durations whether the disk is slow.
 *
 * Each way has its own descriptor. The kernel reports a write error once per descriptor, so of two concurrent
 * syncs on a shared one, one would succeed although the data is lost.
 */
export class WalSync {
  private readonly path: string;
  private blockingFile: number | undefined;
  private backgroundFile: number | undefined;
  private isInBackground = false;
  private isClosed = false;
  private slowInARow = 0;

  constructor(path: string) {
    this.path = path;
  }

  /** Whether a sync takes long enough to be worth handing to another thread. */
  get isSlow(): boolean {
    return this.slowInARow >= SLOW_IN_A_ROW;
  }

  blocking(): void {
    const beganMs = performance.now();
    try {
      this.blockingFile ??= openSync(this.path, 'r+');
      this.backgroundFile ??= openSync(this.path, 'r+');
      fdatasyncSync(this.blockingFile);
    } catch (error) {
      throw asFailedSync(error);
    }
    this.recordDuration(beganMs);
  }

  /** Runs one sync at a time. `done` is not called after `close`. */
  inBackground(done: (error: unknown) => void): void {
    const beganMs = performance.now();
    const file = (this.backgroundFile ??= openSync(this.path, 'r+'));
    this.isInBackground = true;
    fdatasync(file, (error) => {
      this.isInBackground = false;
      this.recordDuration(beganMs);
      if (this.isClosed) closeSync(file);
      else done(error === null ? undefined : asFailedSync(error));
    });
  }

  close(): void {
    this.isClosed = true;
    if (this.blockingFile !== undefined) closeSync(this.blockingFile);
    if (this.backgroundFile !== undefined && !this.isInBackground) closeSync(this.backgroundFile);
  }

  private recordDuration(beganMs: number): void {
    this.slowInARow = performance.now() - beganMs > SLOW_MS ? this.slowInARow + 1 : 0;
  }
}

/** Below this, the hand-off to another thread costs writes more than it saves reads. */
const SLOW_MS = 1;
/** A fast disk has slow syncs too, when the process waits for a CPU, but rarely this many in a row. */
const SLOW_IN_A_ROW = 8;

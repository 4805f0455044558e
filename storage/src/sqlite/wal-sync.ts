import { closeSync, fdatasync, fdatasyncSync, openSync } from 'node:fs';
import { SyncTimes } from '../engines/durable/sync-times.ts';
import { asFailedSync } from './errors.ts';

/**
 * Syncs the WAL, on this thread or in the background, and tells from the durations whether the disk is slow.
 *
 * Each way has its own descriptor. The kernel reports a write error once per descriptor, so of two concurrent
 * syncs on a shared one, one would succeed although the data is lost.
 */
export class WalSync {
  private readonly blockingFile: number;
  private readonly backgroundFile: number;
  private isInBackground = false;
  private isClosed = false;
  private readonly times = new SyncTimes();

  /** SQLite must have opened the WAL. By the first sync, its path could lead elsewhere. */
  constructor(path: string) {
    this.blockingFile = openSync(path, 'r+');
    this.backgroundFile = openSync(path, 'r+');
  }

  /** Whether a sync takes long enough to be worth handing to another thread. */
  get isSlow(): boolean {
    return this.times.areSlow;
  }

  blocking(): void {
    const beganMs = performance.now();
    try {
      fdatasyncSync(this.blockingFile);
    } catch (error) {
      throw asFailedSync(error);
    }
    this.times.record(beganMs);
  }

  /** Runs one sync at a time. `done` is not called after `close`. */
  inBackground(done: (error: unknown) => void): void {
    const beganMs = performance.now();
    this.isInBackground = true;
    fdatasync(this.backgroundFile, (error) => {
      this.isInBackground = false;
      this.times.record(beganMs);
      if (this.isClosed) closeSync(this.backgroundFile);
      else done(error === null ? undefined : asFailedSync(error));
    });
  }

  close(): void {
    this.isClosed = true;
    closeSync(this.blockingFile);
    if (!this.isInBackground) closeSync(this.backgroundFile);
  }
}

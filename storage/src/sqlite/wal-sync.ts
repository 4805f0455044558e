import { closeSync, fdatasync, fdatasyncSync, openSync } from 'node:fs';
import { asFailedSync } from './errors.ts';

/**
 * Syncs the WAL, on this thread or in the background.
 *
 * Each way has its own descriptor. The kernel reports a write error once per descriptor, so of two concurrent
 * syncs on a shared one, one would succeed although the data is lost.
 */
export class WalSync {
  private readonly blockingFile: number;
  private readonly backgroundFile: number;
  private isInBackground = false;
  private isClosed = false;

  /** SQLite must have opened the WAL. By the first sync, its path could lead elsewhere. */
  constructor(path: string) {
    this.blockingFile = openSync(path, 'r+');
    this.backgroundFile = openSync(path, 'r+');
  }

  blocking(): void {
    try {
      fdatasyncSync(this.blockingFile);
    } catch (error) {
      throw asFailedSync(error);
    }
  }

  /** Runs one sync at a time. `done` is not called after `close`. */
  inBackground(done: (error: unknown) => void): void {
    this.isInBackground = true;
    fdatasync(this.backgroundFile, (error) => {
      this.isInBackground = false;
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

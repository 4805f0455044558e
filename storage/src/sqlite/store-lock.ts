import { DatabaseSync } from 'node:sqlite';
import { toOpenError } from './errors.ts';

/**
 * Gives one process exclusive access to a store's files. SQLite's own lock comes too late, because the WAL is
 * examined before SQLite opens the file. Without this lock, another process's half-written WAL could look
 * corrupt, and its live store would be quarantined.
 */
export class StoreLock {
  private readonly file: DatabaseSync;

  /** Throws {@link StoreUnusable} if another process holds the lock. */
  constructor(path: string) {
    this.file = new DatabaseSync(lockPathOf(path));
    try {
      // A journal file would need space, and the disk may be full.
      this.file.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
    } catch (error) {
      this.file.close();
      throw toOpenError(path, error);
    }
  }

  release(): void {
    this.file.close();
  }
}

export const lockPathOf = (path: string) => `${path}.lock`;

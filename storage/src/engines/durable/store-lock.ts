import { DatabaseSync } from 'node:sqlite';
import { isBusy, toOpenError } from '../../sqlite/errors.ts';
import { StoreDamaged, StoreUnusable } from '../errors.ts';
import type { StoreFiles } from './durable-engine.ts';
import { ensureWritable, lockPathOf } from './store-access.ts';
import { readThrough } from './unreadable-files.ts';

/**
 * Gives one process exclusive access to a store's files. A library's own lock comes too late, because the WAL is
 * examined before the library opens the store. Without this lock, another process's half-written WAL could look
 * corrupt, and its live store would be quarantined.
 *
 * The lock is an empty SQLite database whatever the engine, because Node has no other file lock.
 */
export class StoreLock {
  private readonly file: DatabaseSync;

  /** Creates the directory. Throws if this process may not write the files, or another holds the lock. */
  constructor(files: StoreFiles, path: string) {
    ensureWritable(files, path);
    let file: DatabaseSync | undefined;
    try {
      this.file = file = new DatabaseSync(lockPathOf(path));
      // A journal file would need space, and the disk may be full.
      file.exec('PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
    } catch (error) {
      file?.close();
      if (!isBusy(error)) readThrough(lockPathOf(path), Number.POSITIVE_INFINITY);
      const refusal = toOpenError(path, error);
      // Damage to the lock file says nothing about the store, which must not be quarantined for it.
      throw refusal instanceof StoreDamaged
        ? new StoreUnusable(`${lockPathOf(path)} is damaged. It holds no data, so delete it`)
        : refusal;
    }
  }

  release(): void {
    this.file.close();
  }
}

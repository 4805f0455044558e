import { DatabaseSync } from 'node:sqlite';
import { StoreUnusable } from '../errors.ts';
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
      throw refusalOf(path, error);
    }
  }

  release(): void {
    this.file.close();
  }
}

const BUSY = 5;
/** SQLite's codes for a generic error, a corrupt file, a file that is no database, and one that ends too early. */
const DAMAGE = { primary: [1, 11, 26], extended: 522 };

function refusalOf(path: string, error: unknown): unknown {
  const { errcode = 0, message } = error as Error & { readonly errcode?: number };
  const code = errcode & 0xff;
  const refusal = (reason: string): Error => new StoreUnusable(reason, { cause: error });
  if (code === BUSY)
    return refusal(
      `${path}: another process has this store open; every storage node needs its own data directory`,
    );
  readThrough(lockPathOf(path), Number.POSITIVE_INFINITY);
  // Damage to the lock file says nothing about the store, which must not be quarantined for it.
  if (DAMAGE.primary.includes(code) || errcode === DAMAGE.extended)
    return refusal(`${lockPathOf(path)} is damaged. It holds no data, so delete it`);
  return code === 0 ? error : refusal(`${path}: SQLite says "${message}"`);
}

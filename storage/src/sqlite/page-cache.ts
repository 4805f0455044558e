import type { DatabaseSync } from 'node:sqlite';

/** SQLite keeps its locks on the page at this offset. */
const LOCK_PAGE_AT = 2 ** 30;
const SMALL_FILE_KIB = 16 * 1024;

/**
 * Sets the size of SQLite's page cache, which stays small while the file is under 1 GiB.
 *
 * To split a page, SQLite parks it at the number of the lock page. If that lies beyond the end of the file, the commit then
 * searches the whole cache for pages to drop, so a larger cache would make every new key dearer. The kernel caches such a
 * file instead.
 */
export class PageCache {
  kiB = 0;
  private readonly database: DatabaseSync;
  private readonly mostKiB: number;

  constructor(database: DatabaseSync, mostKiB: number) {
    this.database = database;
    this.mostKiB = mostKiB;
  }

  fit(fileBytes: number): void {
    const kiB = fileBytes > LOCK_PAGE_AT ? this.mostKiB : Math.min(this.mostKiB, SMALL_FILE_KIB);
    if (kiB !== this.kiB) this.database.exec(`PRAGMA cache_size = -${kiB}`);
    this.kiB = kiB;
  }
}

import { statSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { nameOf, scratchFolder } from './runner/filled-store.ts';

const ROWS_PER_COMMIT = 1_000;

/**
 * The floor of a refill: SQLite alone appends rows, and sorts their names into an index at the end. It verifies
 * nothing, and cannot list meanwhile. Returns the size of the file.
 */
export function loadSorted(rows: number, rowBytes: number): number {
  using folder = scratchFolder();
  const path = join(folder.path, 'store');
  const database = new DatabaseSync(path);
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA cache_size = -64000;
    PRAGMA wal_autocheckpoint = 4000; CREATE TABLE rows (h INTEGER PRIMARY KEY, d BLOB);
    CREATE TABLE names (key BLOB PRIMARY KEY) WITHOUT ROWID; CREATE TABLE pending (key BLOB)`);
  const addRow = database.prepare('INSERT INTO rows VALUES (?, ?)');
  const addName = database.prepare('INSERT INTO pending VALUES (?)');
  const value = Buffer.alloc(rowBytes, 7);
  for (let n = 0; n < rows;) {
    database.exec('BEGIN');
    for (const end = Math.min(rows, n + ROWS_PER_COMMIT); n < end; n++) {
      addRow.run(n, value);
      addName.run(Buffer.from(`\u0005bench${nameOf((n * 2_654_435) % 99_999_989)}`));
    }
    database.exec('COMMIT');
  }
  database.exec('BEGIN; INSERT INTO names SELECT key FROM pending ORDER BY key; DELETE FROM pending; COMMIT');
  database.close();
  return statSync(path).size;
}

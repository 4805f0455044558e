import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { LOG_BLOCK_BYTES } from '../core/store/store.ts';
import { verifyChecksum, withChecksum } from './integrity/checksum.ts';

const LENGTH_BYTES = 2;

/**
 * The blocks of the redo log. All are padded to one size, so that SQLite overwrites a block in its page and touches no other.
 * The first block creates the table, which earlier releases ignore.
 */
export class LogTable {
  private readonly database: DatabaseSync;
  private statement: StatementSync | undefined;
  /** The blocks of the open transaction. Many row writes replace the same one, so they are written just before the commit. */
  readonly pending = new Map<number, Uint8Array>();
  private readonly padded = Buffer.alloc(LENGTH_BYTES + LOG_BLOCK_BYTES);

  constructor(database: DatabaseSync) {
    this.database = database;
  }

  read(): readonly (Uint8Array | 'corrupt')[] {
    const { database } = this;
    if (database.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'redo'").get() === undefined) return [];
    const rows = database.prepare("SELECT iif(typeof(d) = 'blob', d, NULL) AS d FROM redo").all();
    return rows.map((row) => {
      const padded = verifyChecksum(row['d']);
      if (padded?.length !== this.padded.length) return 'corrupt';
      const length = new DataView(padded.buffer, padded.byteOffset).getUint16(0);
      return padded.subarray(LENGTH_BYTES, LENGTH_BYTES + length);
    });
  }

  flush(): void {
    const { pending, padded } = this;
    if (pending.size === 0) return;
    this.statement ??= this.create();
    for (const [index, block] of pending) {
      padded.writeUInt16BE(block.length);
      padded.fill(0, LENGTH_BYTES).set(block, LENGTH_BYTES);
      this.statement.run(index, withChecksum(padded));
    }
    pending.clear();
  }

  /** A rollback may have undone the creation of the table. */
  rolledBack(): void {
    this.pending.clear();
    this.statement = undefined;
  }

  private create(): StatementSync {
    this.database.exec('CREATE TABLE IF NOT EXISTS redo (i INTEGER PRIMARY KEY, d BLOB NOT NULL)');
    return this.database.prepare(
      'INSERT INTO redo VALUES (?, ?) ON CONFLICT (i) DO UPDATE SET d = excluded.d',
    );
  }
}

import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { LOG_BLOCK_BYTES } from '../core/store/store.ts';
import { verifyChecksum } from './integrity/checksum.ts';

const CHECKSUM_BYTES = 4;
const LENGTH_BYTES = 2;

/**
 * The blocks of the redo log. All are padded to one size, so that SQLite overwrites a block in its page and touches no other.
 * The first block creates the table.
 */
export class LogTable {
  private readonly database: DatabaseSync;
  private statement: StatementSync | undefined;
  /** The blocks of the open transaction, which are written just before the commit. */
  readonly pending = new Map<number, () => Uint8Array>();
  private readonly record = Buffer.alloc(CHECKSUM_BYTES + LENGTH_BYTES + LOG_BLOCK_BYTES);
  private readonly padded = this.record.subarray(CHECKSUM_BYTES);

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
    const { pending, record, padded } = this;
    if (pending.size === 0) return;
    this.statement ??= this.create();
    for (const [index, encode] of pending) {
      const block = encode();
      padded.writeUInt16BE(block.length);
      padded.set(block, LENGTH_BYTES);
      record.writeUInt32BE(crc32(padded));
      this.statement.run(index, record);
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

import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { verifyChecksum, withChecksum } from './integrity/checksum.ts';

/** The table of named, checksummed records. The caller opens the transaction for a write. */
export class MetaTable {
  private readonly statementRead: StatementSync;
  private readonly statementWrite: StatementSync;

  constructor(database: DatabaseSync) {
    this.statementRead = database.prepare('SELECT value FROM meta WHERE name = ?');
    this.statementWrite = database.prepare(
      'INSERT INTO meta (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value',
    );
  }

  read(name: string): Uint8Array | 'corrupt' | undefined {
    const row = this.statementRead.get(name);
    return row === undefined ? undefined : (verifyChecksum(row['value']) ?? 'corrupt');
  }

  write(name: string, value: Uint8Array): void {
    this.statementWrite.run(name, withChecksum(value));
  }
}

import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { Locator } from '../core/store/store.ts';
import { prepareQuery } from './chain-table.ts';

/** The `names` table: the keys of `rows` in byte order. The caller opens the transaction for a write. */
export class KeyIndex {
  private readonly statementScan: StatementSync;
  private readonly statementHas: StatementSync;
  private readonly statementAdd: StatementSync;
  private readonly statementDelete: StatementSync;

  constructor(database: DatabaseSync) {
    this.statementScan = prepareQuery(
      database,
      'SELECT key, h FROM names WHERE key >= ? AND key < ? ORDER BY key LIMIT ?',
    );
    this.statementHas = prepareQuery(database, 'SELECT 1 FROM names WHERE key = ? AND h = ?');
    this.statementAdd = database.prepare('INSERT OR REPLACE INTO names (key, h) VALUES (?, ?)');
    this.statementDelete = database.prepare('DELETE FROM names WHERE key = ?');
  }

  scan(from: Uint8Array, end: Uint8Array, limit: number): readonly Locator[] {
    const found = this.statementScan.all(from, end, limit) as unknown as [Uint8Array, number][];
    return found.map(([key, prefix]) => ({ prefix, key }));
  }

  has({ key, prefix }: Locator): boolean {
    return this.statementHas.get(key, prefix) !== undefined;
  }

  add({ key, prefix }: Locator): void {
    this.statementAdd.run(key, prefix);
  }

  delete(key: Uint8Array): void {
    this.statementDelete.run(key);
  }
}

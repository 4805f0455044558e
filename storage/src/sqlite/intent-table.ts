import type { DatabaseSync, StatementSync } from 'node:sqlite';

/**
 * The keys of the rows that have an intent. The first intent creates the table, so a store without transactions has
 * none. The caller opens the transaction for a write.
 */
export class IntentTable {
  private readonly database: DatabaseSync;
  private statements: { readonly add: StatementSync; readonly remove: StatementSync } | undefined;

  constructor(database: DatabaseSync) {
    this.database = database;
    // A corrupt table must fail here, where it quarantines the store, and not in a later request.
    this.keys();
  }

  keys(): readonly Uint8Array[] {
    const { database } = this;
    if (database.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'intents'").get() === undefined) return [];
    const rows = database.prepare("SELECT key FROM intents WHERE typeof(key) = 'blob'").all();
    return rows.map((row) => row['key'] as Uint8Array);
  }

  set(key: Uint8Array, hasIntent: boolean): void {
    const { database } = this;
    if (this.statements === undefined) {
      database.exec('CREATE TABLE IF NOT EXISTS intents (key BLOB PRIMARY KEY) WITHOUT ROWID');
      this.statements = {
        add: database.prepare('INSERT OR IGNORE INTO intents (key) VALUES (?)'),
        remove: database.prepare('DELETE FROM intents WHERE key = ?'),
      };
    }
    (hasIntent ? this.statements.add : this.statements.remove).run(key);
  }

  /** A rollback may have undone the creation of the table. */
  rolledBack(): void {
    this.statements = undefined;
  }
}

import { DatabaseSync } from 'node:sqlite';
import type { SqliteStore } from '../../src/sqlite/sqlite-store.ts';

/** Returns a store's private connection, so that tests can inspect or corrupt its content. */
export function connectionOf(store: SqliteStore): DatabaseSync {
  const database: unknown = Reflect.get(store, 'database');
  if (!(database instanceof DatabaseSync)) throw new Error('a SQLite store has a connection');
  return database;
}

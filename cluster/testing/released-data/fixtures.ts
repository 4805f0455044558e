import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { hasHold } from '@circlet/shared/atomic/register.ts';
import { decodeTopology, isRemoved } from '@circlet/shared/ring/topology.ts';
import type { Manifest } from '@circlet/storage/backup/manifest.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import { rowsInJournal } from '@circlet/storage/sqlite/format-6.ts';
import { SqliteStore } from '@circlet/storage/sqlite/sqlite-store.ts';

/**
 * What a release wrote, as tools/scripts/record-data.ts recorded it. The archive of a commit holds:
 *
 *     data/          the secrets, which guard nothing else, and three nodes' directories as a crash leaves them
 *     backups/       a cluster backup
 *     export.jsonl   the output of `circlet export`
 *     answers.json   the release's own answers, with its contexts and tags
 */
export interface Fixture {
  readonly commit: string;
  readonly title: string;
  /** Throws unless a node's directory has the feature that the fixture stands for. It may change the files. */
  readonly proveStore: (directory: string) => void;
  /** Likewise for the parts of the backup. The backups of the releases without it are in storage/testing/backups. */
  readonly proveBackup?: (parts: readonly Manifest[]) => void;
  /** The release has neither atomic keys nor exports. */
  readonly isFirst?: true;
  /** Transfers were under way during the backup and the crash. */
  readonly hasTransfers?: true;
  /** How the release is brought to write the feature. */
  readonly setup?: 'journal' | 'degraded' | 'removal' | 'rocksdb';
}

export const NODES = ['storage-0', 'storage-1', 'storage-2'];

export const FIXTURES: readonly Fixture[] = [
  {
    commit: '47e5820',
    title: '0.1.0 with store format 5',
    isFirst: true,
    proveStore: (directory) => proveSqlite(directory, 5, 'rows'),
  },
  {
    commit: '3fdbc69',
    title: '0.1.0 with store format 6, and rows in its journal',
    setup: 'journal',
    proveStore(directory) {
      proveSqlite(directory, 6, 'journal');
      using database = new DatabaseSync(join(directory, 'store.sqlite'));
      assert.ok(rowsInJournal(database).some(([, chain]) => Buffer.from(chain).includes('Bern')));
    },
  },
  {
    commit: '44b1ef39',
    title: '0.1.0 with store format 8, and runs of names',
    proveStore: (directory) => proveSqlite(directory, 8, 'name_runs'),
    proveBackup: (parts) => proveFormats(parts, [2, 2, 2]),
  },
  {
    commit: '5fc08206',
    title: '0.2.0 with a node that stopped cleanly, and a degraded backup',
    setup: 'degraded',
    proveStore: (directory) => proveSqlite(directory, directory.endsWith('storage-2') ? 5 : 8, 'rows'),
    proveBackup(parts) {
      proveFormats(parts, [2, 2]);
      for (const { partOf } of parts) assert.deepEqual(partOf?.absent, ['storage-2']);
    },
  },
  {
    commit: 'cabb4f8f',
    title: '0.3.0 amid the removal of a dead node',
    setup: 'removal',
    proveStore(directory) {
      const document = inStore(directory, (store) => store.readMeta('topology'));
      assert.ok(document);
      const removed = decodeTopology(document).members.filter(isRemoved);
      assert.deepEqual(
        removed.map(({ name }) => name),
        ['storage-3'],
      );
    },
    proveBackup: (parts) => proveFormats(parts, [2, 2, 2, 2]),
  },
  {
    commit: 'bfeb3816',
    title: '0.4.0 with intents, and backup format 3',
    hasTransfers: true,
    proveStore: (directory) => proveSqlite(directory, 8, 'intents'),
    proveBackup: (parts) => proveFormats(parts, [3, 3, 3]),
  },
  {
    commit: 'b59213b7',
    title: '0.5.0 with the holds of a group, and backup format 4',
    hasTransfers: true,
    proveStore(directory) {
      const rows = inStore(directory, (store) =>
        store.indexedIntents().map((key) => store.get('rows', locate(key))),
      );
      assert.ok(
        rows.some((row) => row.kind === 'found' && stateOf(decodeRow(row.value)).siblings.some(hasHold)),
      );
    },
    proveBackup: (parts) => proveFormats(parts, [4, 4, 4]),
  },
  {
    commit: '04ea3ced',
    title: '0.6.0 with RocksDB format 2, in tables and in the WAL',
    setup: 'rocksdb',
    hasTransfers: true,
    proveStore(directory) {
      const cwd = join(directory, 'store.rocksdb');
      assert.equal(readFileSync(join(cwd, 'WATERMARK')).readUInt32BE(4), 2);
      assert.notDeepEqual(globSync('*.sst', { cwd }), []);
      assert.ok(globSync('*.log', { cwd }).some((name) => readFileSync(join(cwd, name)).includes('credit')));
    },
    proveBackup: (parts) => proveFormats(parts, [4, 4, 4]),
  },
  {
    commit: 'efdb8527',
    title: '0.7.0 with a redo log',
    hasTransfers: true,
    proveStore: (directory) => proveSqlite(directory, 8, 'redo'),
    proveBackup: (parts) => proveFormats(parts, [4, 4, 4]),
  },
];

export function manifestsIn(backups: string): readonly Manifest[] {
  return globSync('*/backup.json', { cwd: backups }).map(
    (name) => JSON.parse(readFileSync(join(backups, name), 'utf8')) as Manifest,
  );
}

/** Throws unless the store has this format, and rows in this table. */
function proveSqlite(directory: string, format: number, table: string): void {
  using database = new DatabaseSync(join(directory, 'store.sqlite'));
  assert.equal(database.prepare('PRAGMA user_version').get()?.['user_version'], format);
  assert.ok(database.prepare(`SELECT 1 FROM ${table}`).get(), `${table} is empty`);
}

/** Throws unless the parts have these formats, and are those of a cluster backup. */
function proveFormats(parts: readonly Manifest[], formats: readonly number[]): void {
  assert.deepEqual(
    parts.map(({ format, partOf }) => partOf && format),
    formats,
  );
}

function inStore<T>(directory: string, read: (store: SqliteStore) => T): T {
  const store = new SqliteStore({ path: join(directory, 'store.sqlite'), cacheKiB: 1024 });
  try {
    return read(store);
  } finally {
    store.close();
  }
}

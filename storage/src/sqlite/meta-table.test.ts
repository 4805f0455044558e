// @rule 13
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { cases } from '@circlet/shared/testing/cases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { bytes, inTransaction } from '../../testing/store-conformance.ts';
import { META_NAMES } from '../core/store/meta-names.ts';
import { StoreDamaged } from '../engines/errors.ts';
import { withChecksum } from './integrity/checksum.ts';
import { PAGE_BYTES, SqliteStore } from './sqlite-store.ts';

const NAMES = ['topology', 'epoch_vote', 'signature', 'last-reap', 'origin'];
const AS_RELEASED = "DELETE FROM meta WHERE name = 'records'";
/** The table is the fourth, after the schema and the map of pages. */
const META_AT = 5 * PAGE_BYTES;
const open = (path: string) => new SqliteStore({ path, cacheKiB: 1024 });

function storeAfter(sql: string): string {
  const path = join(temporaryFolder(), 'store.sqlite');
  const store = open(path);
  for (const name of NAMES) inTransaction(store, () => store.writeMeta(name, bytes(name.toUpperCase())));
  store.close();
  const database = new DatabaseSync(path);
  database.exec(sql);
  database.close();
  return path;
}

function recordsIn(path: string): string {
  let store: SqliteStore;
  try {
    store = open(path);
  } catch (error) {
    if (error instanceof StoreDamaged) return 'damaged';
    throw error;
  }
  const records = [store.disk, ...NAMES.map((name) => String(store.readMeta(name)))];
  store.close();
  return records.join(' ');
}

it.each([...NAMES, 'disk', 'format'])('a store that has lost the record %s is damaged', (name) => {
  expect(recordsIn(storeAfter(`DELETE FROM meta WHERE name = '${name}'`))).toBe('damaged');
});

it.each(META_NAMES)('a store without the list is damaged if the name %s has a wrong letter', (name) => {
  const misspelled = `DELETE FROM meta WHERE name = '${name}'; INSERT INTO meta VALUES ('_${name.slice(1)}', x'')`;
  expect(recordsIn(storeAfter(`${AS_RELEASED}; ${misspelled}`))).toBe('damaged');
});

it('a corrupt record that the node reads only later is found when the store opens', () => {
  expect(recordsIn(storeAfter("UPDATE meta SET value = x'00000000ff' WHERE name = 'last-reap'"))).toBe(
    'damaged',
  );
});

it.each([
  ['an earlier release wrote', AS_RELEASED],
  ['a crash left without a disk id', "DELETE FROM meta WHERE name != 'format'"],
  [
    'another release added a record to',
    `INSERT INTO meta VALUES ('unheard_of', x'${Buffer.from(withChecksum(bytes('x'))).toString('hex')}')`,
  ],
])('a store that %s is not damaged', (_, sql) => {
  expect(recordsIn(storeAfter(sql))).not.toBe('damaged');
});

it('no flipped bit in the page header, a cell pointer or a name changes a record unnoticed, even without the list', () => {
  const path = storeAfter(AS_RELEASED);
  const right = recordsIn(path);
  const good = readFileSync(path);
  const cells = good.readUInt16BE(META_AT + 3);
  expect(cells).toBe(NAMES.length + 2);
  const offsets = Array.from({ length: 8 + 2 * cells }, (_, i) => META_AT + i);
  for (let i = 0; i < cells; i++) {
    const cell = META_AT + good.readUInt16BE(META_AT + 8 + 2 * i);
    for (let at = cell; at < cell + 10; at++) offsets.push(at);
  }
  for (const at of offsets) {
    for (let bit = 0; bit < cases(8); bit++) {
      rmSync(`${path}-wal`, { force: true });
      writeFileSync(path, good.with(at, good.readUInt8(at) ^ (1 << bit)));
      expect(recordsIn(path), `byte ${at}, bit ${bit}`).toBeOneOf([right, 'damaged']);
    }
  }
});

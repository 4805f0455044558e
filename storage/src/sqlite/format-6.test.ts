import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { gunzipSync } from 'node:zlib';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { got } from '../../testing/store-conformance.ts';
import { StoreDamaged } from '../engines/errors.ts';
import { rowsInJournal } from './format-6.ts';
import { SqliteStore } from './sqlite-store.ts';
import { formatOf } from './store-format.ts';

/** The release of format 6 made these writes, six of seven through its journal, and was killed. Chunks have been reused. */
const FILE = gunzipSync(readFileSync(join(import.meta.dirname, '../../testing/sqlite/format-6.sqlite.gz')));
const EXPECTED = new Map(
  Array.from({ length: 700 }, (_, i) => [
    (i * 37) % 150,
    i % 11 === 0 ? 'absent' : `value ${i};`.padEnd(200),
  ]),
);
const at = (key: number) => ({ prefix: key * 2 ** 44, key: Buffer.from(`\u0001bkey ${key}`) });

const root = temporaryFolder();
let files = 0;

function killedStore(change: (database: DatabaseSync) => void = () => undefined): string {
  const path = join(root, String(files++));
  writeFileSync(path, FILE);
  using database = new DatabaseSync(path);
  change(database);
  return path;
}

const open = (path: string) => new SqliteStore({ path, cacheKiB: 1024 });

function flipBit(database: DatabaseSync, slot: number, offset: number): void {
  const chunk = Buffer.from(
    database.prepare('SELECT d FROM journal WHERE slot = ?').get(slot)?.['d'] as Uint8Array,
  );
  chunk.writeUInt8(chunk.readUInt8(offset) ^ 1, offset);
  database.prepare('UPDATE journal SET d = ? WHERE slot = ?').run(chunk, slot);
}

it.each([
  ['as it was left', 0],
  ['after an interrupted migration', 20],
])('a store of format 6 opens with every row and key %s, and becomes format 5', (_, copied) => {
  const path = killedStore((database) => {
    expect(formatOf(database)).toBe(6);
    for (const row of rowsInJournal(database).slice(0, copied))
      database.prepare('INSERT OR REPLACE INTO rows VALUES (?, ?)').run(...row);
  });
  const store = open(path);
  expect(new Map([...EXPECTED.keys()].map((key) => [key, got(store, 'rows', at(key))]))).toEqual(EXPECTED);
  const present = [...EXPECTED.values()].filter((value) => value !== 'absent').length;
  expect(store.count('rows')).toEqual(present);
  expect(store.scanKeys(Uint8Array.of(0), Uint8Array.of(9), 999).length).toEqual(present);
  store.close();
  using database = new DatabaseSync(path);
  expect(formatOf(database)).toBe(5);
});

it('a row with a flipped bit in a journal of format 6 becomes corrupt, not outdated', () => {
  const path = killedStore((database) => {
    const where = "SELECT slot, instr(d, CAST('value 699;' AS BLOB)) AS at FROM journal WHERE at > 0";
    const { slot, at: offset } = database.prepare(where).get() as Record<'slot' | 'at', number>;
    flipBit(database, slot, offset);
  });
  const store = open(path);
  expect(got(store, 'rows', at((699 * 37) % 150))).toBe('corrupt');
  store.close();
});

it('a journal of format 6 is refused if a chunk is missing, or a header has a flipped bit', () => {
  const path = killedStore((database) => database.exec('DELETE FROM journal WHERE slot = 1'));
  expect(() => open(path)).toThrow('a chunk of the journal is missing');
  for (let offset = 0; offset < 24; offset++)
    expect(() => open(killedStore((database) => flipBit(database, 0, offset))), `byte ${offset}`).toThrow(
      StoreDamaged,
    );
});

import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { RowScanner } from './row-scanner.ts';

function tableOf(blobs: readonly (Uint8Array | string | bigint)[]): DatabaseSync {
  const database = new DatabaseSync(':memory:');
  database.exec('CREATE TABLE rows (h INTEGER PRIMARY KEY, d BLOB NOT NULL)');
  const insert = database.prepare('INSERT INTO rows VALUES (?, ?)');
  blobs.forEach((blob, i) => insert.run(i * 2 ** 40, blob));
  return database;
}

const everyByte = (length: number, first: number) => Uint8Array.from({ length }, (_, i) => first + i);

it.each([1, 16, 50, 2 ** 31])(
  'a scan that expects %d rows yields small, large and empty blobs unchanged and in order, and null for anything else',
  (expected) => {
    const odd = [everyByte(2_049, 0), new Uint8Array(0), 'tëxt', 2n ** 62n];
    const blobs = Array.from({ length: 300 }, (_, i) => odd[(i + 9) % 20] ?? everyByte(1 + (i % 40), i));
    const scanner = new RowScanner(tableOf(blobs), 'rows', () => undefined);
    const rows = blobs.map((blob, i) => [i * 2 ** 40, blob instanceof Uint8Array ? blob : null]);
    expect([...scanner.scan(0, 290 * 2 ** 40, expected)]).toEqual(rows.slice(1, 290));
  },
);

it('a scan checks the order of the B-tree wherever it resumes, since corrupt keys could make it skip rows', () => {
  const checked: number[] = [];
  const blobs = Array.from({ length: 40 }, () => everyByte(10, 0));
  const scanner = new RowScanner(tableOf(blobs), 'rows', (prefix) => checked.push(prefix / 2 ** 40));
  expect([...scanner.scan(-1, 2 ** 52, 16)]).toHaveLength(40);
  expect(checked).toEqual([0, 16, 32]);
});

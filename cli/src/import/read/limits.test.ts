import { expect, test } from 'vitest';
import { Remarks } from '../report/remarks.ts';
import { type CsvOptions, CsvReader } from './csv-reader.ts';
import { JsonReader } from './json-reader.ts';
import { JsonFields } from './json-record.ts';
import type { RecordReader } from './record.ts';

const csv = (options: Partial<CsvOptions> = {}, remarks = new Remarks()): RecordReader =>
  new CsvReader({ key: 'id', value: undefined, ...options }, remarks);
const json = (remarks = new Remarks()): RecordReader =>
  new JsonReader({ fields: new JsonFields('id', undefined, remarks) }, remarks);

function keysOf(reader: RecordReader, text: string): unknown[] {
  return [...reader.push(Buffer.from(text)), ...reader.end()].map(({ key }) => key);
}

const blank = (lines: number): string => '\n'.repeat(lines);
const FORMATS = [
  ['CSV', (remarks?: Remarks) => csv({}, remarks), 'id,v\n1,a\n'],
  ['CSV without a header', (remarks?: Remarks) => csv({ columns: ['id', 'v'] }, remarks), '1,a\n'],
  ['NDJSON', json, '{"id":1}\n'],
] as const;

test.each(FORMATS)('%s may begin on line 10,000, and is refused there if it has not', (_, reader, data) => {
  expect(keysOf(reader(), blank(9_999) + data)).toEqual(['1']);
  expect(() => reader().push(Buffer.from(blank(10_001)))).toThrow(
    'it begins with 10,000 lines that are blank',
  );
  expect(() => keysOf(reader(), blank(10_000) + data)).toThrow('it begins with 10,000 lines that are blank');
});

test('--header-line finds a header below any number of blank lines', () => {
  expect(keysOf(csv({ headerLine: 20_001 }), `${blank(20_000)}id,v\n1,a\n`)).toEqual(['1']);
});

test('blank lines below a header do not count as lines above it', () => {
  expect(keysOf(csv(), `id;v\n${blank(20_000)}1;a\n`)).toEqual(['1']);
});

test.each(FORMATS)('each blank line after a record of %s counts towards the limit', (_, reader, data) => {
  const remarks = new Remarks();
  const nextLine = data.split('\n').length;
  const fresh = reader(remarks);
  for (let line = nextLine - 1_100_000; line < nextLine; line++) remarks.noteBlankRow(line);
  expect(() => keysOf(fresh, `${data}\n`)).toThrow('more than 1,100,000 blank lines begin on line');
});

test('a record between blank lines starts their count again', () => {
  const remarks = new Remarks();
  for (let line = 1; line < 2_200_002; line++) if (line !== 1_100_001) remarks.noteBlankRow(line);
  expect(remarks.blankRows).toBe(2_200_000);
});

test('a repeated name at the end of a header of 200,000 columns is found', () => {
  const names = Array.from({ length: 200_000 }, (_, i) => `c${i}`);
  const reader = csv({ separator: ',', trim: false });
  expect(() => keysOf(reader, `id,${names.join()},c7\n`)).toThrow('two columns are named "c7"');
});

test.each([
  ['hashes', `id,v\n${'#'.repeat(500_000)},a\n`],
  ['at signs', `id,${'@'.repeat(500_000)}\nk,${'@'.repeat(500_000)}\n`],
])('a field of half a million %s is read', (_, text) => {
  expect(keysOf(csv(), text)).toHaveLength(1);
});

test('a header of more than 250,000 columns is refused, but separators in quotes do not count', () => {
  expect(() => keysOf(csv(), `id${';'.repeat(250_000)}\n`)).toThrow(
    'line 1 should name the columns, but it cannot be read: more than 250,000 columns',
  );
  expect(keysOf(csv({ separator: ',' }), `id,v\n1,"${','.repeat(250_000)}"\n`)).toEqual(['1']);
});

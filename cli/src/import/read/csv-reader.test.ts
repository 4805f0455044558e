import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CsvReader } from './csv-reader.ts';
import { type AnyRecord, InputError } from './record.ts';
import { Remarks } from '../report/remarks.ts';

function read(
  chunks: readonly Buffer[],
  options: { key: string; value?: string; recordBytesMax?: number; trim?: boolean },
): AnyRecord[] {
  const reader = new CsvReader({ value: undefined, ...options }, new Remarks());
  return [...chunks.flatMap((chunk) => reader.push(chunk)), ...reader.end()];
}

function readText(
  text: string,
  options: { key: string; value?: string; recordBytesMax?: number },
): AnyRecord[] {
  return read([Buffer.from(text)], options);
}

test('a row is stored as a JSON object under the value of the key column', () => {
  const [record] = readText('id,name\r\n1,"Zürich, ZH"\r\n', { key: 'id' });
  expect(record).toMatchObject({
    kind: 'record',
    number: 1,
    line: 2,
    key: '1',
    contentType: 'application/json',
  });
  expect(record?.kind === 'record' && record.value.toString()).toBe('{"id":"1","name":"Zürich, ZH"}');
});

test('--value stores one column as text', () => {
  const [record] = readText('id,name\n1,Bern\n', { key: 'id', value: 'name' });
  expect(record).toMatchObject({ contentType: 'text/plain; charset=utf-8', value: Buffer.from('Bern') });
  expect(record?.source.toString()).toBe('{"id":"1","name":"Bern"}');
});

test('a row of another width, without a key or with a broken quote fails alone, with its line', () => {
  const records = readText('id,name\n1\n,x\n"a"b,x\n2,ok\n', { key: 'id' });
  expect(
    records.map((record) => [record.line, record.kind === 'malformed' ? record.reason : record.key]),
  ).toEqual([
    [2, '1 fields under 2 columns'],
    [3, 'the key is empty'],
    [4, 'field 1 goes on after its closing quote'],
    [5, '2'],
  ]);
});

test('a row that is too long fails alone', () => {
  const records = readText(`id\n${'x'.repeat(50)}\n2\n`, { key: 'id', recordBytesMax: 20 });
  expect(records.map((record) => record.kind)).toEqual(['malformed', 'record']);
  expect(records[0]).toMatchObject({ reason: 'longer than 20 bytes', line: 2 });
});

test('blank CSV lines are not rows', () => {
  expect(readText('id\n\n1\n\r\n', { key: 'id' }).map((record) => [record.number, record.line])).toEqual([
    [1, 3],
  ]);
});

test.each([
  ['', 'it is empty'],
  ['a,b\n', 'it has no column "id", only "a", "b"'],
  ['id,id\n', 'two columns are named "id"'],
  ['"id\n', 'line 1 should name the columns, but it cannot be read: field 1 has no closing quote'],
])('a header such as %j ends the import', (text, message) => {
  expect(() => readText(text, { key: 'id' })).toThrow(InputError);
  expect(() => readText(text, { key: 'id' })).toThrow(message);
});

/** Arbitrary text that is rich in the characters that CSV treats specially. */
const field = fc
  .array(
    fc.oneof(
      fc.constantFrom('"', ',', '\n', '\r', '\r\n', ' '),
      fc.string({ unit: 'grapheme', maxLength: 3 }),
    ),
    { maxLength: 6 },
  )
  .map((parts) => parts.join(''));

const table = fc.integer({ min: 1, max: 5 }).chain((width) =>
  fc.record({
    // The key column is first; its values must be keys.
    rows: fc.array(
      fc.tuple(fc.integer({ min: 0, max: 1e6 }), fc.array(field, { minLength: width, maxLength: width })),
      { maxLength: 12 },
    ),
    names: fc.uniqueArray(
      field.filter((name) => name !== '' && name !== 'id'),
      { minLength: width, maxLength: width },
    ),
    newline: fc.constantFrom('\n', '\r\n', '\r'),
    quoteAll: fc.boolean(),
    lastNewline: fc.boolean(),
  }),
);

function written(text: string, always: boolean): string {
  return always || /[",\r\n]/.test(text) || text.startsWith('\uFEFF')
    ? `"${text.replaceAll('"', '""')}"`
    : text;
}

test('any CSV table is read back as it was written, wherever the chunks end', async () => {
  await fc.assert(
    fc.property(
      table,
      fc.array(fc.nat(), { maxLength: 10 }),
      ({ rows, names, newline, quoteAll, lastNewline }, places) => {
        const all = [['id', ...names], ...rows.map(([id, values]) => [String(id), ...values])];
        const text = all.map((row) => row.map((value) => written(value, quoteAll)).join(',')).join(newline);
        const bytes = Buffer.from(text + (lastNewline ? newline : ''));
        const edges = [
          0,
          ...places.map((place) => place % (bytes.length + 1)).toSorted((a, b) => a - b),
          bytes.length,
        ];
        const chunks = edges.slice(1).map((edge, i) => bytes.subarray(edges[i], edge));

        const records = read(chunks, { key: 'id', trim: false });
        expect(records.map((record) => record.number)).toEqual(rows.map((_, i) => i + 1));
        const values = records.map((record) =>
          record.kind === 'record' ? Object.entries(JSON.parse(record.value.toString())) : record.reason,
        );
        const expected = rows.map(([id, row]) =>
          Object.entries(Object.fromEntries([['id', String(id)], ...names.map((name, k) => [name, row[k]])])),
        );
        expect(values).toEqual(expected);
      },
    ),
    { numRuns: 200 },
  );
});

test('the reader warns and names the option when the first row may be the real header', () => {
  const remarks = new Remarks();
  const reader = new CsvReader({ key: 'id', value: undefined }, remarks);
  reader.push(Buffer.from('Report,id\nid,name\n1,A\n'));
  reader.end();
  expect(remarks.summary().warnings).toEqual([expect.stringMatching(/^line 2: .*--header-line 2$/)]);
});

function chunksOf(text: string, size: number): Buffer[] {
  const bytes = Buffer.from(text);
  return Array.from({ length: Math.ceil(bytes.length / size) }, (_, i) =>
    bytes.subarray(i * size, (i + 1) * size),
  );
}

test('no record of a TSV file with stray quotes holds two rows, wherever the chunks end', async () => {
  const cell = fc.constantFrom('a', 'a', '', '"a', 'a"', '"', '"a" b', 'a "b" c');
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(cell, cell), { maxLength: 8 }),
      fc.constantFrom('\n', '\r\n', '\r'),
      fc.integer({ min: 1, max: 30 }),
      fc.constantFrom(20, 1000),
      (rows, newline, size, recordBytesMax) => {
        const lines = ['id\ta\tb', ...rows.map((row, i) => [i + 2, ...row].join('\t'))];
        const text = lines.join(newline) + newline;
        const records = read(chunksOf(text, size), { key: 'id', recordBytesMax });
        expect(records).toEqual(read([Buffer.from(text)], { key: 'id', recordBytesMax }));
        const stored = records.filter((record) => record.kind === 'record');
        expect(
          stored.filter(({ key, line, value }) => key !== String(line) || /\\[rn]/.test(String(value))),
        ).toEqual([]);
        const failedLines = records.flatMap((record) =>
          record.kind === 'malformed' ? record.source.toString().split(newline) : [],
        );
        expect(stored.length + failedLines.length).toBe(rows.length);
      },
    ),
    { numRuns: 200 },
  );
});

test.each([
  ['short', 'id\tname\tz\n1\t"a\n2\tb"\ty\n3\tc\tz\n'],
  ['long', 'id\tname\n1\t"a\n2\tb\textra"\n3\tc\n'],
])('a stray quote in a TSV file does not merge two rows of which one is too %s', (_fault, text) => {
  const records = read([Buffer.from(text)], { key: 'id' });
  expect(records.filter((record) => record.kind === 'record').map(({ key }) => key)).toEqual(['3']);
});

test('a quoted TSV field keeps its line breaks and quotes, wherever the chunks end', async () => {
  const cell = field.map((text) => text.replaceAll('\t', ''));
  await fc.assert(
    fc.property(fc.array(fc.tuple(cell, cell)), fc.integer({ min: 1, max: 30 }), (rows, size) => {
      const lines = rows.map(([a, b], id) => [written(a, false), id, written(b, false)].join('\t'));
      const records = read(chunksOf(['a\tid\tb', ...lines].join('\n'), size), { key: 'id', trim: false });
      expect(records.map(({ source }) => JSON.parse(source.toString()))).toEqual(
        rows.map(([a, b], id) => ({ a, id: String(id), b })),
      );
    }),
  );
});

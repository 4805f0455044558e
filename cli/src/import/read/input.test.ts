import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Command } from 'commander';
import { afterAll, expect, test } from 'vitest';
import { type InputOptions, type InputSummary, addInputOptions, openInput } from './input.ts';

const folder = mkdtempSync(join(tmpdir(), 'circlet-input-'));
afterAll(() => rmSync(folder, { recursive: true }));

interface Read extends InputSummary {
  /** `key=value`, or `line N: reason` for a malformed record. */
  readonly records: readonly string[];
  readonly error: string | undefined;
}

async function read(name: string, content: string | Buffer, ...args: string[]): Promise<Read> {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  addInputOptions(command);
  const options = command.parse(['--key', 'id', ...args], { from: 'user' }).opts<InputOptions>();
  writeFileSync(join(folder, name), content);
  const input = await openInput(join(folder, name), options);
  const records: string[] = [];
  let error: string | undefined;
  try {
    for await (const chunk of input.chunks(new AbortController().signal)) {
      for (const each of chunk.records)
        records.push(
          each.kind === 'record'
            ? `${each.key}=${each.value.toString()}`
            : `line ${each.line}: ${each.reason}`,
        );
    }
  } catch (thrown) {
    error = String(thrown);
  }
  return { ...input.summary(), records, error };
}

const CSV = 'id,name\n1,Zoë\n2,Bob\n';
const ROWS = ['{"id":"1","name":"Zoë"}', '{"id":"2","name":"Bob"}'];
const CLEAN = ROWS.map((row, i) => `${i + 1}=${row}`);
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');
const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');

test.each<[string, string | Buffer, Partial<Read>, ...string[]]>([
  ['plain.csv', CSV, { notes: [], separator: ',', encoding: 'utf-8', format: 'csv' }],
  ['semicolons.csv', CSV.replaceAll(',', ';'), { notes: ['Took ";" as the separator'] }],
  ['pipes.csv', CSV.replaceAll(',', '|'), { separator: '|' }],
  ['tabs.tsv', CSV.replaceAll(',', '\t'), { separator: '\t', notes: [] }],
  ['tabs.txt', CSV.replaceAll(',', '\t'), { separator: '\t' }, '--format', 'csv'],
  ['colons.csv', CSV.replaceAll(',', ':'), { notes: [] }, '--separator', ':'],
  ['sep-line.csv', `sep=:\r\n${CSV.replaceAll(',', ':')}`, { separator: ':', titleLines: 0 }],
  ['cr.csv', CSV.replaceAll('\n', '\r'), {}],
  ['cr-cr-lf.csv', CSV.replaceAll('\n', '\r\r\n'), {}],
  ['blank-rows.csv', `\n${CSV},\n  \n"",""\n`, { blankRows: 4, notes: ['Skipped 4 blank rows'] }],
  ['empty-columns.csv', ',id,name,,\n,1,Zoë,,\n,2,Bob\n', { notes: ['Left out 3 columns without a name'] }],
  ['spaces.csv', 'id, name\n1, "Zoë" \n2, Bob\n', { notes: [expect.stringContaining('--no-trim')] }],
  ['aligned.csv', 'id | name\n1  | Zoë\n2  | Bob\n', {}],
  ['trim.csv', 'id,name\n1 , Zoë\n2,Bob \n', { notes: [] }, '--trim'],
  ['title.csv', `Customers;\n;\n${CSV.replaceAll(',', ';')}`, { titleLines: 1, blankRows: 1 }],
  ['long-title.csv', `"Best, of,all\n${CSV}`, { titleLines: 1 }, '--header-line', '2'],
  ['mark.csv', `\uFEFF${CSV}`, { notes: [] }],
  ['mark-wins.csv', `\uFEFF${CSV}`, { encoding: 'utf-8' }, '--encoding', 'latin1'],
  ['utf-16le.csv', utf16(`\uFEFF${CSV}`), { encoding: 'utf-16le' }],
  ['utf-16be.ndjson', utf16(`\uFEFF${ROWS.join('\r\n')}`).swap16(), { encoding: 'utf-16be' }],
  ['no-mark.csv', utf16(CSV), {}, '--encoding', 'utf-16le'],
  ['packed.csv.gz', gzipSync(utf16(`\uFEFF${CSV}`)), { gzip: true }],
  ['members.csv', Buffer.concat([gzipSync(CSV.slice(0, 2)), gzipSync(CSV.slice(2))]), { gzip: true }],
  ['array.json', `[${ROWS.join(',')}]`, { format: 'json' }],
  ['lines.json', ROWS.join('\n\n'), { format: 'ndjson', blankRows: 1 }],
])('%s gives the records of the clean file', async (name, content, summary, ...args) => {
  expect(await read(name, content, ...args)).toMatchObject({
    records: CLEAN,
    error: undefined,
    warnings: [],
    ...summary,
  });
});

const MANY = `id,name\n${'1,a name in ASCII\n'.repeat(5_000)}`;

test.each<[string, string | Buffer, RegExp, ...string[]]>([
  ['late-accent.csv', latin1(`${MANY}2,Zoë\n`), /line 5002 is not valid UTF-8.*--encoding windows-1252/],
  ['last-byte.csv', latin1('id,name\r1,Zoë'), /line 2 is not valid UTF-8/],
  ['really-utf-8.csv', CSV, /line 2 is UTF-8.*Leave out --encoding/, '--encoding', 'cp1252'],
  ['no-mark.csv', utf16(CSV), /--encoding utf-16le/],
  ['cut-utf-16.csv', utf16(`\uFEFF${CSV}`).subarray(0, -1), /cut off in the middle of a utf-16le character/],
  ['surrogate.csv', utf16(`\uFEFF${CSV}3,\uD800x\n`), /not valid utf-16le/],
  ['cut.csv.gz', gzipSync(MANY).subarray(0, -3), /gzip data is cut off/],
  ['damaged.csv.gz', gzipSync(CSV).fill(7, 34, 38), /gzip data is damaged/],
  ['workbook.csv', 'PK\u0003\u0004rest', /save the sheet as CSV/],
  ['two-headers.csv', 'ID,name\n1,a\nid,b\n2,c\n', /line 1 has no column "id".*--header-line 3/],
  ['two-separators.csv', 'id;a|id\n', /line 1 may be ";" or "\|". Give --separator/],
  ['other-key.csv', 'ID;name\n1;a\n', /no column "id", only "ID", "name" on line 1. Give --key "ID"/],
  ['index-column.csv', ',id\n0,a\n', /column 1 has no name on line 1, but a value on line 2/],
  ['short.csv', CSV, /no text on line 9/, '--header-line', '9'],
])('%s is refused before any record, with the cause', async (name, content, error, ...args) => {
  expect(await read(name, content, ...args)).toMatchObject({
    records: [],
    error: expect.stringMatching(error),
  });
});

test('windows-1252 has the euro sign and curly quotes where Latin-1 has control characters', async () => {
  const bytes = latin1('id,name\n1,\u0080 \u0093Zürich\u0094\n');
  const { records } = await read('a.csv', bytes, '--encoding', 'windows-1252', '--value', 'name');
  expect(records).toEqual(['1=€ “Zürich”']);
});

test('a corrupt record fails alone in a file that is mostly UTF-8, or with --encoding utf-8', async () => {
  const damaged = (text: string): Buffer => Buffer.concat([Buffer.from(text), latin1('3,\u00FF\n')]);
  expect((await read('a.csv', damaged('id,n\n1,é\n2,é\n'), '--value', 'n')).records).toEqual([
    '1=é',
    '2=é',
    'line 4: not valid UTF-8',
  ]);
  expect((await read('a.csv', damaged('id,n\n1,e\n'), '--value', 'n', '--encoding', 'utf8')).records).toEqual(
    ['1=e', 'line 3: not valid UTF-8'],
  );
});

test('a character of UTF-8 that straddles two chunks is no sign of another encoding', async () => {
  const name = `${'a'.repeat(64 * 1024 - 8)}😀`;
  expect((await read('a.csv', `id,n\n1,${name}`, '--value', 'n')).records).toEqual([`1=${name}`]);
});

test.each<[string, string, string, RegExp | undefined, ...string[]]>([
  ['a space in a value', 'id,n\n1,a \n', '1={"id":"1","n":"a "}', undefined],
  [
    'a space in a key',
    'id,n\n1 ,a\n',
    '1 ={"id":"1 ","n":"a"}',
    /^line 2: the key begins or ends with a space/,
  ],
  ['spaces in rows alone', 'id,n\n1, a\n', '1={"id":"1","n":" a"}', /^line 2: kept the space.*--trim/],
  ['a space in one name', 'id,m, n\n1,a, b\n', '1={"id":"1","m":"a"," n":" b"}', /" n" begins or ends/],
  ['spaces that --value names', 'id, n\n1, a\n', '1= a', /space/, '--value', ' n'],
  ['spaces with --no-trim', 'id, n\n1, a\n', '1={"id":"1"," n":" a"}', undefined, '--no-trim'],
  ['semicolons in a comma file', 'id,a;b;c\n1,x;y;z\n', '1={"id":"1","a;b;c":"x;y;z"}', undefined],
  ['quotes with --no-quotes', 'id\tn\n1\t"Al\n', '1="Al', undefined, '--no-quotes', '--value', 'n'],
  ['a repeated header', 'id,n\nid,n\n', 'id={"id":"id","n":"n"}', /^line 2: the row repeats the header/],
])('a row keeps %s', async (_, text, record, warning, ...args) => {
  const { records, warnings } = await read('a.csv', text, ...args);
  expect(records).toEqual([record]);
  expect(warnings.slice(0, 1)).toEqual(warning === undefined ? [] : [expect.stringMatching(warning)]);
});

test('extra empty fields are left out only if the first row has them too', async () => {
  expect(await read('a.csv', 'id,n\n1,a,\n2,b,\n', '--value', 'n')).toMatchObject({
    records: ['1=a', '2=b'],
    warnings: ['line 2 and 1 other: left out the empty fields beyond the last column'],
  });
  expect((await read('a.csv', 'id,n,o\n1,a,\n2,Smith, Jo,\n', '--value', 'n')).records).toEqual([
    '1=a',
    'line 3: 4 fields under 3 columns',
  ]);
});

test('a value under a column without a name fails its row', async () => {
  expect((await read('a.csv', 'id,\n1,x\n2,\n')).records).toEqual([
    'line 2: column 2 has a value but no name',
    '2={"id":"2"}',
  ]);
});

test('the error for an unclosed quote names the lines that it swallowed', async () => {
  expect((await read('a.tsv', 'id\tn\n1\t"a\n2\tb')).records).toEqual([
    expect.stringMatching(/^line 2: field 2 has no closing quote \(the record runs to line 3\).*--no-quotes/),
  ]);
});

test.each([
  ['a.csv', '--encoding', 'klingon', 'Give an encoding'],
  ['a.csv', '--separator', '::', 'one ASCII character'],
  ['a.json', '--separator', 'tab', 'are for CSV'],
])('%s with %s %s is a usage error', async (name, option, value, message) => {
  await expect(read(name, CSV, option, value)).rejects.toThrow(message);
});

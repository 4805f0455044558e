import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { Command } from 'commander';
import { expect, test } from 'vitest';
import { type InputOptions, type InputSummary, addInputOptions } from './input.ts';
import { readInput } from './read-input.ts';

const folder = temporaryFolder();

interface Read extends InputSummary {
  /** `key=value`, or `line N: reason` for a malformed record. */
  readonly records: readonly string[];
  readonly error: string | undefined;
}

/** As the first argument, it leaves out `--key id`. */
const NO_KEY = 'no key';

async function read(name: string, content: string | Buffer, ...args: string[]): Promise<Read> {
  const command = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  addInputOptions(command);
  const all = args[0] === NO_KEY ? args.slice(1) : ['--key', 'id', ...args];
  const options = command.parse(all, { from: 'user' }).opts<InputOptions>();
  writeFileSync(join(folder, name), content);
  const input = await readInput(join(folder, name), options);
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
const BARE = '1,Zoë\n2,Bob\n';
const COLUMNS = ['--columns', 'id,name'];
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
  ['bare.csv', BARE, { notes: [] }, ...COLUMNS],
  ['bare.txt', `\uFEFF# A dump\n\n${BARE.replaceAll(',', '\t')}`, { separator: '\t' }, ...COLUMNS],
  ['bare-sep-line.csv', `sep=:\n${BARE.replaceAll(',', ':')}`, {}, ...COLUMNS],
  ['cr.csv', CSV.replaceAll('\n', '\r'), {}],
  ['cr-cr-lf.csv', CSV.replaceAll('\n', '\r\r\n'), {}],
  ['blank-rows.csv', `\n${CSV},\n  \n"",""\n`, { blankRows: 4, notes: ['Skipped 4 blank rows'] }],
  ['empty-columns.csv', ',id,name,,\n,1,Zoë,,\n,2,Bob\n', { notes: ['Left out 3 columns without a name'] }],
  ['spaces.csv', 'id, name\n1, "Zoë" \n2, Bob\n', { notes: [expect.stringContaining('--no-trim')] }],
  ['aligned.csv', 'id | name\n1  | Zoë\n2  | Bob\n', {}],
  ['trim.csv', 'id,name\n1 , Zoë\n2,Bob \n', { notes: [] }, '--trim'],
  ['title.csv', `Customers;\n;\n${CSV.replaceAll(',', ';')}`, { titleLines: 1, blankRows: 1 }],
  ['long-title.csv', `"Best, of,all\n${CSV}`, { titleLines: 1 }, '--header-line', '2'],
  ['far-header.csv', '\n'.repeat(10_000) + CSV, { blankRows: 10_000 }, '--header-line', '10001'],
  ['mark.csv', `\uFEFF${CSV}`, { notes: [] }],
  ['mark-wins.csv', `\uFEFF${CSV}`, { encoding: 'utf-8' }, '--encoding', 'latin1'],
  ['utf-16le.csv', utf16(`\uFEFF${CSV}`), { encoding: 'utf-16le' }],
  ['utf-16be.ndjson', utf16(`\uFEFF${ROWS.join('\r\n')}`).swap16(), { encoding: 'utf-16be' }],
  ['no-mark.csv', utf16(CSV), {}, '--encoding', 'utf-16le'],
  ['packed.csv.gz', gzipSync(utf16(`\uFEFF${CSV}`)), { gzip: true }],
  ['members.csv', Buffer.concat([gzipSync(CSV.slice(0, 2)), gzipSync(CSV.slice(2))]), { gzip: true }],
  ['array.json', `[${ROWS.join(',')}]`, { format: 'json' }],
  ['lines.json', ROWS.join('\n\n'), { format: 'ndjson', blankRows: 1 }],
  ['array.csv', `[\n${ROWS.join(',\n')}\n]`, { notes: ['Read it as JSON, despite its name'] }],
  ['lines.csv', ROWS.join('\n'), { format: 'ndjson' }],
  ['lines.txt', ROWS.join('\n'), { format: 'ndjson', notes: [] }],
  ['table.json', CSV, { notes: ['Read it as a table, despite its name'] }],
  ['colons.json', CSV.replaceAll(',', ':'), {}, '--separator', ':'],
  ['tabs.csv', CSV.replaceAll(',', '\t'), { separator: '\t' }],
  ['packed', gzipSync(CSV), { gzip: true, format: 'csv' }],
  ['settings.csv', `{"rows":2}\n${CSV}`, { titleLines: 1 }],
  ['settings.txt', `{"rows":2}\n${CSV}`, { titleLines: 1 }],
  ['pandas.csv', ',id,name\n0,1,Zoë\n7,2,Bob\n', { notes: [expect.stringContaining('numbers the rows')] }],
  ['wide-title.csv', `Customers,March\n\n${CSV}`, { titleLines: 1 }],
  ['comments.csv', '# Saved on Monday, at 9\n# name,id\nid,name\n1,Zoë\n# more\n2,Bob\n', { titleLines: 2 }],
  ['comments.txt', `# name,id\n${ROWS.join('\n// more\n')}`, { titleLines: 1, format: 'ndjson' }],
  ['comments.json', `Customers\n[\n // "a [\n${ROWS.join(', // x\n')}\n // end\n]`, { titleLines: 1 }],
  ['fenced.csv', `\`\`\`csv\n${CSV}\`\`\`\n`, { titleLines: 1 }],
  ['fenced.json', `\`\`\`json\n{"data":[${ROWS.join()}]}\n\`\`\`\n`, { titleLines: 1 }],
  [
    'data.json',
    `{"data":[${ROWS.join()}],"next":null}`,
    { notes: [expect.stringContaining('"data"'), expect.stringContaining('"next"')] },
  ],
  ['nested.txt', `{"errors":[],"result":{"users":[${ROWS.join()}]}}`, { format: 'json' }],
  ['pages.ndjson', ROWS.map((row) => `{"data":[${row}]}`).join('\n'), {}, '--records', 'data'],
  ['chosen.json', `{"a":[{"id":9}],"b":[${ROWS.join()}]}`, {}, '--records', 'b'],
  ['keyed-map.json', `{"a":${ROWS[0]},"b":${ROWS[1]}}`, {}],
  ['map.json', `{"1":${ROWS[0]},"2":${ROWS[1]}}`, { format: 'json' }, NO_KEY],
  ['wrapped-map.json', `{"data":{"1":${ROWS[0]},"2":${ROWS[1]}}}`, {}, NO_KEY, '--records', 'data'],
  ['maps.ndjson', `{"1":${ROWS[0]}}\n{"2":${ROWS[1]}}`, {}, NO_KEY, '--format', 'map'],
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
  ['really-utf-8.csv', CSV, /line 2 is UTF-8.*Give --encoding utf-8/, '--encoding', 'cp1252'],
  ['no-mark.csv', utf16(CSV), /--encoding utf-16le/],
  [
    'cut-utf-16.csv',
    utf16(`\uFEFF${CSV}`).subarray(0, -1),
    /line 3 is cut off within a character of utf-16le/,
  ],
  ['surrogate.csv', utf16(`\uFEFF${CSV}3,\uD800x\n`), /not valid utf-16le/],
  ['cut.csv.gz', gzipSync(MANY).subarray(0, -3), /gzip data is cut off/],
  ['damaged.csv.gz', gzipSync(CSV).fill(7, 34, 38), /gzip data is damaged/],
  ['workbook.csv', 'PK\u0003\u0004rest', /save the sheet as CSV/],
  ['two-headers.csv', 'ID,name\n1,a\nid,b\n2,c\n', /line 1 has no column "id".*--header-line 3/],
  ['two-separators.csv', 'id;a|id\n', /line 1 may be ";" or "\|". Give --separator/],
  ['other-key.csv', 'nr;name\n1;a\n', /no column "id", only "nr", "name" on line 1. Check --key/],
  ['other-key.json', 'nr;name\n1;a\n', /no column "id", only "nr", "name" on line 1/],
  ['two-cases.csv', 'ID,Id\n1,2\n', /the columns "ID" and "Id"/],
  ['text-index.csv', ',id\nx,a\n', /column 1 has no name on line 1, but a value on line 2.*--key ""/],
  ['flag-wins.json', ROWS.join('\n'), /line 1/, '--format', 'csv'],
  ['two-arrays.json', '{"a":[{"id":1}],"b":[{"id":2}]}', /may be in "a" or in "b".*--records "a"/],
  ['no-such-field.json', '{"a":[]}', /no array or object "b", but it has "a"/, '--records', 'b'],
  [
    'lost-bracket.json',
    '{"a":"n":1,"age":2}}',
    /lacks a comma, a quote or a bracket/,
    NO_KEY,
    '--format',
    'map',
  ],
  ['damaged-map.json', '{"a":1,"b":2,"c":NaN}', /not valid. With --format map/, NO_KEY],
  ['forgot-key.csv', CSV, /required option '--key/, NO_KEY],
  ['forgot-key.json', ROWS[0]!, /required option '--key/, NO_KEY],
  ['forgot-key.ndjson', '{"a":1}\n{"a":2}\n', /required option '--key/, NO_KEY],
  [
    'forgot-key-data.json',
    `{"data":[${ROWS.join()}]}`,
    /seem to be in "data". Give --key.*--format map/,
    NO_KEY,
  ],
  ['forgot-records.json', '{"data":{"a":1},"next":null}', /Give --records data/, NO_KEY],
  ['table-option.txt', ROWS.join('\n'), /line 1/, '--separator', 'tab'],
  ['table-option.json', ROWS.join('\n'), /are for CSV/, '--separator', 'tab'],
  ['bare.csv', BARE, /on line 1.*no header.*--columns/],
  ['bare-key-below.csv', BARE, /line 1 has no column "2".*no header.*--columns/, '--key', '2'],
  ['bare-equal-fields.csv', '1,1\n2,5\n', /on line 1.*no header/, '--key', '1'],
  ['bare-empty-field.csv', '1,,a\n2,b,c\n', /on line 1.*no header/, '--key', '1'],
  ['bare-few-names.csv', '1,a,b\n', /names 2 columns, but .* have 3 fields/, ...COLUMNS],
  ['bare-numbered.csv', BARE, /no column "id", only "1", "2"/, '--no-header'],
  ['bare-decimal-comma.csv', '1;4,50\n2;3,20\n', /may be "," or ";". Give --separator/, ...COLUMNS],
  ['short.csv', CSV, /no text on line 9/, '--header-line', '9'],
])('%s is refused before any record, with the cause', async (name, content, error, ...args) => {
  expect(await read(name, content, ...args)).toMatchObject({
    records: [],
    error: expect.stringMatching(error),
  });
});

test('--no-header numbers the columns, and a title fails alone', async () => {
  expect(await read('a.csv', 'Stock\n1,2\n2,1\n', '--no-header', '--key', '1')).toMatchObject({
    records: ['line 1: 1 fields under 2 columns', '1={"1":"1","2":"2"}', '2={"1":"2","2":"1"}'],
    warnings: [],
  });
});

test.each([
  ['1,tea,4.50\n2,jam,3.20\n', '1'],
  ['1,tea\n', '1'],
  ['A-9,tea\nA-10,jam\n', 'A-9'],
  ['tea,4.50\njam,3.20\n', 'tea'],
  ['ann,ann@example.org\nbob,bob@example.org\n', 'ann'],
])('the first row of %j is reported as a doubtful header', async (content, key) => {
  expect((await read('a.csv', content, '--key', key)).warnings).toEqual([
    expect.stringMatching(/^line 1: .*taken as the header.*--columns/),
  ]);
});

test.each([
  ['land,2023,2024\nCH,1999,2000\n', 'land'],
  ['id,0.25,0.75\n7,1.5,2.5\n', 'id'],
  ['0,1\ntea,4\n', '0'],
  ['2023,2024\n5,6\n', '2023', '--header-line', '1'],
])('the header of numbers in %j is read without a warning', async (content, ...args) => {
  expect(await read('a.csv', content, '--key', ...args)).toMatchObject({
    records: [expect.stringContaining('={')],
    warnings: [],
  });
});

test('windows-1252 has the euro sign and curly quotes where Latin-1 has control characters', async () => {
  const bytes = latin1('id,name\n1,\u0080 \u0093Zürich\u0094\n');
  const { records } = await read('a.csv', bytes, '--encoding', 'windows-1252', '--value', 'name');
  expect(records).toEqual(['1=€ “Zürich”']);
});

test('a corrupt record fails alone only if a byte order mark or --encoding says that the file is UTF-8', async () => {
  const damaged = (text: string): Buffer => Buffer.concat([Buffer.from(text), latin1('3,\u00FF\n')]);
  expect((await read('a.csv', damaged('id,n\n1,é\n2,é\n'), '--value', 'n')).error).toMatch(
    /line 4 .*--encoding/,
  );
  expect((await read('a.csv', damaged('\uFEFFid,n\n1,é\n2,é\n'), '--value', 'n')).records).toEqual([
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
  ['a title and no header', 'Stock,\n', 'Stock={"id":"Stock","name":""}', /like a title/, ...COLUMNS],
  ['a last separator and no header', '1,a,\n', '1={"id":"1","name":"a"}', /empty fields/, ...COLUMNS],
  ['spaces and no header', '1, a\n', '1={"id":"1","name":" a"}', /--trim/, ...COLUMNS],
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

test('the error for an unclosed quote in CSV names the lines that it swallowed', async () => {
  expect((await read('a.csv', 'id,n\n1,"a\n2,b')).records).toEqual([
    'line 2: field 2 has no closing quote (the record runs to line 3)',
  ]);
});

test.each<[string, string, unknown[], ...string[]]>([
  ['a quote that a later row closes is text', '1\t"a\n2\tb\n3\t27"\n', ['1="a', '2=b', '3=27"']],
  ['a quote that nothing closes is text', '1\t"a\n2\tb\n3\t"c\n', ['1="a', '2=b', '3="c']],
  ['a quotation that the field continues is text', '1\t"a" b\n', ['1="a" b']],
  ['a quoted field keeps its line break', '1\t"a\nb"\n2\tc\n', ['1=a\nb', '2=c']],
  ['a last field that may be cut off fails', '1\t"a', [expect.stringContaining('no closing quote')]],
  [
    'two lines that may be one row fail',
    '1\t"a\n2\tb"\n3\tc',
    [expect.stringMatching(/--no-quotes.*--quotes/), '3=c'],
  ],
  ['--quotes makes them one row', '1\t"a\n2\tb"\n', ['1=a\n2\tb'], '--quotes'],
  ['--no-quotes makes them two rows', '1\t"a\n2\tb"\n', ['1="a', '2=b"'], '--no-quotes'],
])('in TSV, %s', async (_, rows, records, ...args) => {
  expect((await read('a.tsv', `id\tn\n${rows}`, '--value', 'n', ...args)).records).toEqual(records);
});

test.each<[string, string, unknown[], ...string[]]>([
  ['a header in another case keeps its names', 'ID,Name\n1,a\n', ['1={"ID":"1","Name":"a"}']],
  ['--value ignores the case of a column', 'ID, Name\n1, a\n', ['1=a'], '--value', 'name'],
  ['the exact name wins over another case', 'ID,id\n1,2\n', ['2={"ID":"1","id":"2"}']],
  [
    'the first JSON record decides the case',
    '{"ID":1}\n{"Id":2}',
    ['1={"ID":1}', expect.stringContaining('missing')],
  ],
  ['--key "" names a first column without a name', ',n\nx,a\n', ['x={"n":"a"}'], '--key', ''],
  ['a header may begin with #', '# of items,id\n3,a\n', ['a={"# of items":"3","id":"a"}']],
  [
    'a key may begin with #',
    'id,n\n# 1,a\n#2\n',
    ['# 1=a', 'line 3: 1 fields under 2 columns'],
    '--value',
    'n',
  ],
  [
    'the rest of a damaged record is no title',
    '1}\n{"id":2}',
    [expect.stringContaining('line 1'), '2={"id":2}'],
  ],
  ['an object with the key is a record', '{"id":1,"data":[{"id":2}]}', ['1={"id":1,"data":[{"id":2}]}']],
  ['a wrapper may be empty', '{"data":[],"next":null}', []],
  [
    'pages name the option that reads them',
    '{"a":[{"id":1}]}\n{"id":2}',
    [expect.stringContaining('--records "a"'), '2={"id":2}'],
  ],
  ['a map without the key names the remedy', '{"a":{},"b":{}}', [expect.stringContaining('leave out --key')]],
  [
    'a map holds text as text and the rest as JSON',
    '{"a":"x","b":1.50,"c":[null]}',
    ['a=x', 'b=1.50', 'c=[null]'],
    NO_KEY,
  ],
  [
    '--value takes a field of each member',
    '{"a":{"n":"x"},"b":{}}',
    ['a=x', 'line 1: field "n" is missing'],
    NO_KEY,
    '--value',
    'n',
  ],
])('%s', async (_, text, records, ...args) => {
  expect(await read('input', text, ...args)).toMatchObject({ records, error: undefined });
});

test.each([
  ['a.csv', '--encoding', 'klingon', 'Give an encoding'],
  ['a.csv', '--separator', '::', 'one ASCII character'],
])('%s with %s %s is a usage error', async (name, option, value, message) => {
  await expect(read(name, CSV, option, value)).rejects.toThrow(message);
});

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Fields, parseRows, rowWriter } from './csv.ts';
import { Splitter } from './splitter.ts';

function fields(text: string | Buffer): Fields | undefined {
  const dialect = { separator: ',', quotes: true, trim: false };
  const splitter = new Splitter({ dialect, bytesMax: 100 });
  return parseRows([...splitter.push(Buffer.from(text)), ...splitter.end()], dialect)[0];
}

test.each([
  ['a,b,c', ['a', 'b', 'c']],
  ['\n', ['']],
  [',', ['', '']],
  ['a,', ['a', '']],
  ['"a,b",c', ['a,b', 'c']],
  ['"say ""hi""",""', ['say "hi"', '']],
  ['"a\r\nb"', ['a\r\nb']],
  ['a "b" c,d', ['a "b" c', 'd']],
  [' "x"', [' "x"']],
  ['""""', ['"']],
])('the CSV row %j is split into its fields', (text, expected) => {
  expect(fields(text)).toEqual(expected);
});

test('text after a closing quote is refused', () => {
  expect(fields('a,"b"c')).toBe('field 2 goes on after its closing quote');
});

test('a quote that is never closed is refused', () => {
  expect(fields('a,b,"c')).toBe('field 3 has no closing quote');
});

test('bytes that are not UTF-8 are refused rather than replaced', () => {
  expect(fields(Buffer.from([0x61, 0xff]))).toBe('not valid UTF-8');
});

test('a row becomes a JSON object of strings, columns in the order of the file', () => {
  expect(rowWriter(['b', '1', '__proto__'])(['007', 'x"y', ''])).toBe(
    String.raw`{"b":"007","1":"x\"y","__proto__":""}`,
  );
});

test('the JSON of a CSV row holds exactly the fields of the row', async () => {
  const name = fc.string({ minLength: 1 });
  await fc.assert(
    fc.property(
      fc.uniqueArray(fc.tuple(name, fc.string()), { selector: ([key]) => key, minLength: 1 }),
      (row) => {
        const parsed: Record<string, string> = JSON.parse(
          rowWriter(row.map(([key]) => key))(row.map(([, value]) => value)),
        );
        expect(Object.keys(parsed).length).toBe(row.length);
        for (const [key, value] of row) expect(parsed[key]).toBe(value);
      },
    ),
  );
});

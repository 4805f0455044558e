import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Piece, Splitter, type SplitterOptions } from './splitter.ts';

const LINES: SplitterOptions = { bytesMax: 1_000 };
const QUOTED: SplitterOptions = { dialect: { separator: ',', quotes: true, trim: false }, bytesMax: 1_000 };

function split(chunks: readonly Buffer[], options: SplitterOptions): Piece[] {
  const splitter = new Splitter(options);
  return [...chunks.flatMap((chunk) => [...splitter.push(chunk)]), ...splitter.end()];
}

function texts(input: string, options: SplitterOptions): string[] {
  return split([Buffer.from(input)], options).map((piece) => piece.bytes.toString());
}

/** Splits the bytes into chunks at the given offsets. */
function cut(bytes: Buffer, places: readonly number[]): Buffer[] {
  const sorted = [...new Set(places.map((place) => place % (bytes.length + 1)))].toSorted((a, b) => a - b);
  const edges = [0, ...sorted, bytes.length];
  return edges.slice(1).map((edge, i) => bytes.subarray(edges[i], edge));
}

test('a record ends at LF or CRLF, and the last one at the end of the input', () => {
  expect(texts('a\nb\r\nc', LINES)).toEqual(['a', 'b', 'c']);
  expect(texts('a\nb\n', LINES)).toEqual(['a', 'b']);
  expect(texts('', LINES)).toEqual([]);
  expect(texts('\n\n', LINES)).toEqual(['', '']);
});

test('a line feed within quotes belongs to the record, and a doubled quote does not end them', () => {
  expect(texts('"a\nb",c\n"d ""\n"" e"\nf', QUOTED)).toEqual(['"a\nb",c', '"d ""\n"" e"', 'f']);
});

test('a quote in the middle of an unquoted field opens nothing', () => {
  expect(texts('5" pipe,x\nnext', QUOTED)).toEqual(['5" pipe,x', 'next']);
});

test('the splitter gives each record the number of its first line', () => {
  const pieces = split([Buffer.from('a\n"b\nb\nb"\nc\n')], QUOTED);
  expect(pieces.map((piece) => piece.line)).toEqual([1, 2, 5]);
});

test('a lone CR ends records only if it ends the first one', () => {
  expect(texts('a\rb\r\nc\nd', LINES)).toEqual(['a', 'b', 'c', 'd']);
  expect(texts('a\r\nb\rc\n', LINES)).toEqual(['a', 'b\rc']);
  expect(texts('"a\rb"\nc\rd\n', QUOTED)).toEqual(['"a\rb"', 'c\rd']);
  expect(split([Buffer.from('a\r"b\rb"\rc')], QUOTED).map((piece) => piece.line)).toEqual([1, 2, 4]);
});

test('a record that is too long is truncated and marked, and does not disturb the next', () => {
  const pieces = split([Buffer.from(`${'x'.repeat(30)}\nshort\n`)], { bytesMax: 10 });
  expect(pieces.map(({ line, tooLong, bytes }) => [line, tooLong, bytes.toString()])).toEqual([
    [1, true, 'x'.repeat(10)],
    [2, false, 'short'],
  ]);
});

test('a record of exactly the maximum size is not too long', () => {
  expect(split([Buffer.from('0123456789\n')], { bytesMax: 10 })[0]?.tooLong).toBe(false);
});

test('the splitter keeps its memory bounded on an endless line', () => {
  const splitter = new Splitter({ bytesMax: 100 });
  for (let i = 0; i < 1_000; i++) expect([...splitter.push(Buffer.alloc(1_000, 'x'))]).toEqual([]);
  expect([...splitter.end()].map((piece) => [piece.bytes.length, piece.tooLong])).toEqual([[100, true]]);
});

test('the splitter reports input that ends inside quotes', () => {
  expect(split([Buffer.from('a\n"b')], QUOTED).map((piece) => piece.fault)).toEqual([
    undefined,
    'field 1 has no closing quote',
  ]);
});

test('the splitter gives the same records wherever the chunks end', async () => {
  // Few kinds of bytes, so that quotes, commas, CR and LF meet each other and the edges of chunks all the time.
  const input = fc
    .array(fc.constantFrom('a', '"', ',', '\n', '\r', '\r\n', 'é', '\uFEFF'), { maxLength: 40 })
    .map((parts) => Buffer.from(parts.join('')));
  await fc.assert(
    fc.property(
      input,
      fc.array(fc.nat(200), { maxLength: 8 }),
      fc.boolean(),
      fc.integer({ min: 1, max: 12 }),
      (bytes, places, quotes, bytesMax) => {
        const options = { dialect: { separator: ',', quotes, trim: false }, bytesMax };
        expect(split(cut(bytes, places), options)).toEqual(split([bytes], options));
      },
    ),
    { numRuns: 2_000 },
  );
});

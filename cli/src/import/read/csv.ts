import { isUtf8 } from 'node:buffer';
import { CsvError, parse } from 'csv-parse/sync';
import { formatCount } from '../../output/human.ts';
import type { Dialect, Piece } from './splitter.ts';

/** The fields of a row, or why it has none. */
export type Fields = readonly string[] | string;

const LINE_FEED = Buffer.from('\n');
const QUOTE = 0x22;
/** Fifteen times a spreadsheet's. The parser makes a string for each, several times over for a header. */
const COLUMNS_MAX = 250_000;
export const TOO_MANY_COLUMNS = `more than ${formatCount(COLUMNS_MAX)} columns`;

/**
 * Returns the fields of each piece. Well-formed pieces share one call of the parser, whose setup costs as
 * much as ten rows.
 */
export function parseRows(pieces: readonly Piece[], dialect: Dialect): Fields[] {
  const faults = pieces.map((piece) => faultOf(piece, dialect));
  const rows = pieces.filter((piece, i) => faults[i] === undefined && piece.bytes.length > 0);
  const together = parseLines(rows, dialect);
  let next = 0;
  return pieces.map((piece, i) => {
    if (faults[i] !== undefined) return faults[i];
    if (piece.bytes.length === 0) return [''];
    return together?.[next++] ?? parseLines([piece], dialect)?.[0] ?? 'its quotes are not balanced';
  });
}

function faultOf({ tooLong, fault, bytes }: Piece, dialect: Dialect): string | undefined {
  if (tooLong) return `longer than ${bytes.length} bytes${fault === undefined ? '' : `, and ${fault}`}`;
  if (bytes.length >= COLUMNS_MAX && columnsIn(bytes, dialect) > COLUMNS_MAX) return TOO_MANY_COLUMNS;
  return isUtf8(bytes) ? fault : 'not valid UTF-8';
}

function columnsIn(row: Buffer, { separator, quotes }: Dialect): number {
  const separatorByte = separator.charCodeAt(0);
  let columns = 1;
  let isQuoted = false;
  for (let at = 0; at < row.length; at++) {
    if (quotes && row[at] === QUOTE) isQuoted = !isQuoted;
    else if (!isQuoted && row[at] === separatorByte) columns++;
  }
  return columns;
}

/** Undefined if the parser sees other rows than the splitter did: it also trims rare spaces, which can uncover a quote. */
function parseLines(pieces: readonly Piece[], { separator, quotes, trim }: Dialect): string[][] | undefined {
  try {
    const rows = parse(Buffer.concat(pieces.flatMap(({ bytes }) => [bytes, LINE_FEED])), {
      delimiter: separator,
      record_delimiter: '\n',
      quote: quotes,
      trim,
      relax_quotes: true,
      relax_column_count: true,
    });
    return rows.length === pieces.length ? rows : undefined;
  } catch (error) {
    if (error instanceof CsvError) return undefined;
    throw error;
  }
}

/**
 * Returns a function that writes a row as a JSON object. All values stay strings: an import must not guess
 * whether 007 is a number.
 */
export function rowWriter(names: readonly string[]): (fields: readonly string[]) => string {
  // Written by hand: an object would put columns with whole numbers for names first, and lose one called __proto__.
  const columns = names.flatMap((name, at) =>
    name === '' ? [] : [{ at, label: `${JSON.stringify(name)}:` }],
  );
  return (fields) =>
    `{${columns.map(({ at, label }) => label + JSON.stringify(fields[at] ?? '')).join(',')}}`;
}

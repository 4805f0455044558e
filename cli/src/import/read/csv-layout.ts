import { type Fields, isBlank, parseRows } from './csv.ts';
import { InputError } from './record.ts';
import { type Dialect, Splitter } from './splitter.ts';

export interface LayoutOptions {
  /** Column that holds the key. */
  readonly key: string;
  /** Column to store instead of the whole row. */
  readonly value: string | undefined;
  /** The separator to try first, which the name of the file suggests. */
  readonly usualSeparator?: string;
  readonly separator?: string | undefined;
  readonly headerLine?: number | undefined;
  readonly trim?: boolean | undefined;
  readonly quotes?: boolean | undefined;
}

/** Where the table is in the file, and how it is written. */
export interface Layout {
  readonly dialect: Dialect;
  /** Empty for a column without a name. */
  readonly names: readonly string[];
  readonly headerLine: number;
  readonly titleLines: number;
  readonly blankLines: number;
}

const SEPARATORS = [',', ';', '\t', '|'];
/** How many rows with text may stand above a header that `--header-line` does not point to. */
const TITLE_ROWS_MAX = 50;

interface Row {
  readonly line: number;
  readonly fields: Fields;
}

/** The beginning of the file, parsed with one candidate dialect. */
interface Candidate {
  readonly dialect: Dialect;
  /** Without blank rows. */
  readonly rows: readonly Row[];
  /** The first row that has the key column. */
  readonly header: { readonly line: number; readonly fields: readonly string[] } | undefined;
}

/**
 * Finds the header in the beginning of a file: it is the first row that has the key column under one of the
 * separators. Returns undefined if more of the file is needed, which is never so with `complete`.
 */
export function findLayout(
  head: Buffer,
  complete: boolean,
  options: LayoutOptions,
  bytesMax: number,
): Layout | undefined {
  const declared = /^"?sep=([\t -!#-~])"?[,;\t]*(?=[\r\n])/i.exec(head.toString('latin1', 0, 256))?.[1];
  const given = options.separator ?? declared;
  const usual = given ?? options.usualSeparator ?? ',';
  const declarations = declared === undefined ? 0 : 1;
  const firstLine = options.headerLine ?? 1 + declarations;
  const { offset, withText } = skipLines(head, firstLine - 1);
  const read = (separator: string, trim: boolean): Candidate => {
    const dialect = { separator, trim, quotes: options.quotes ?? true };
    const splitter = new Splitter({ dialect, bytesMax, firstLine });
    const pieces = [...splitter.push(head.subarray(offset)), ...(complete ? splitter.end() : [])];
    const rows: Row[] = [];
    const rowsMax = options.headerLine === undefined ? TITLE_ROWS_MAX + 1 : 1;
    for (const piece of pieces) {
      const [fields = []] = piece.bytes.length === 0 ? [] : parseRows([piece], dialect);
      if (typeof fields !== 'string' && fields.includes(options.key))
        return { dialect, rows, header: { line: piece.line, fields } };
      if (filled(fields) > 0 && rows.push({ line: piece.line, fields }) === rowsMax) break;
    }
    return { dialect, rows, header: undefined };
  };
  const candidates = [...new Set([usual, ...(given === undefined ? SEPARATORS : [])])].map((separator) =>
    options.trim === undefined
      ? withOrWithoutSpaces(read(separator, false), read(separator, true), options)
      : read(separator, options.trim),
  );

  const chosen = choose(candidates, usual);
  if (chosen?.header === undefined) {
    if (!complete && candidates.some(({ rows }) => rows.length <= TITLE_ROWS_MAX)) return undefined;
    throw new InputError(whyNoHeader(candidates, options));
  }
  const { dialect, header, rows } = chosen;
  const names = header.fields;
  // A row as full as the header may be the real header with the key column misspelt, and the rows below it data.
  const rival = rows.find(({ fields }) => filled(fields) >= filled(names));
  if (rival !== undefined) {
    throw new InputError(
      `line ${rival.line} has no column "${options.key}", but line ${header.line} has. ` +
        `If that line names the columns, give --header-line ${header.line}`,
    );
  }
  const duplicate = names.find((name, i) => name !== '' && names.indexOf(name) !== i);
  if (duplicate !== undefined)
    throw new InputError(`two columns are named "${duplicate}" on line ${header.line}. Rename one`);
  if (options.value !== undefined && !names.includes(options.value))
    throw new InputError(noColumn(options.value, names));
  const titleLines = Math.max(0, withText - declarations) + rows.length;
  const blankLines = Math.max(0, header.line - 1 - declarations - titleLines);
  return { dialect, names, headerLine: header.line, titleLines, blankLines };
}

/**
 * Returns the offset after the first `count` lines, and how many of them have text. Quotes mean nothing in a
 * title.
 */
export function skipLines(
  head: Buffer,
  count: number,
): { readonly offset: number; readonly withText: number } {
  const text = head.toString('latin1');
  const line = /([^\r\n]*)(?:\r\n?|\n|$)/y;
  let withText = 0;
  for (let i = 0; i < count && line.lastIndex < text.length; i++) {
    if (/[^\s,;|"]/.test(line.exec(text)?.[1] ?? '')) withText++;
  }
  return { offset: line.lastIndex, withText };
}

/** Spaces are data, unless the header has them at every separator or the named columns are found only without them. */
function withOrWithoutSpaces(kept: Candidate, trimmed: Candidate, { key, value }: LayoutOptions): Candidate {
  if (trimmed.header === undefined) return kept;
  if (kept.header === undefined || trimmed.header.line < kept.header.line) return trimmed;
  const names = kept.header.fields;
  const bare = trimmed.header.fields;
  if (value !== undefined && names.includes(value) !== bare.includes(value))
    return bare.includes(value) ? trimmed : kept;
  if (key !== key.trim() || names.every((name, i) => name === bare[i])) return kept;
  const spaced =
    names.slice(1).every((name) => name === '' || name.startsWith(' ')) ||
    names.slice(0, -1).every((name) => name.endsWith(' '));
  return spaced ? trimmed : kept;
}

function choose(candidates: readonly Candidate[], usual: string): Candidate | undefined {
  const line = Math.min(...candidates.map(({ header }) => header?.line ?? Infinity));
  const [first, second] = candidates.filter(({ header }) => header?.line === line);
  if (first !== undefined && second !== undefined && first.dialect.separator !== usual) {
    const [a, b] = [first, second].map(({ dialect }) => separatorName(dialect.separator));
    throw new InputError(`the separator of line ${line} may be ${a} or ${b}. Give --separator`);
  }
  return first;
}

function filled(fields: Fields): number {
  return typeof fields === 'string' ? 1 : fields.filter((field) => !isBlank(field)).length;
}

function whyNoHeader(candidates: readonly Candidate[], { key, headerLine }: LayoutOptions): string {
  const [likeliest] = candidates
    .flatMap(({ rows }) => rows.slice(0, 1))
    .toSorted((a, b) => filled(b.fields) - filled(a.fields));
  if (likeliest === undefined) {
    return headerLine === undefined
      ? 'it is empty, and its first line should name the columns'
      : `it has no text on line ${headerLine}, which --header-line names`;
  }
  const { line, fields } = likeliest;
  if (typeof fields === 'string')
    return `line ${line} should name the columns, but it cannot be read: ${fields}`;
  const similar = fields.find((name) => name.trim().toLowerCase() === key.toLowerCase());
  if (similar !== undefined) return `${noColumn(key, fields)} on line ${line}. Give --key "${similar}"`;
  const advice = filled(fields) > 1 ? '' : ', --separator and --header-line';
  return `${noColumn(key, fields)} on line ${line}. Check --key${advice}`;
}

function noColumn(name: string, names: readonly string[]): string {
  const all = names.map((each) => `"${each}"`).join(', ');
  return `it has no column "${name}", only ${all.length > 1000 ? `${all.slice(0, 1000)}...` : all}`;
}

export function separatorName(separator: string): string {
  return separator === '\t' ? 'tab' : `"${separator}"`;
}

import { firstRepeated } from '@circlet/shared/api/first-repeated.ts';
import { namesLike } from '../fields.ts';
import { type Fields, parseRows, TOO_MANY_COLUMNS } from './csv.ts';
import { HEAD_LINES_MAX, noDataInHead } from './head.ts';
import { isNumber, NO_HEADER_ADVICE } from './header-doubt.ts';
import { isBlank, InputError } from './record.ts';
import { type Dialect, piecesOfHead } from './splitter.ts';
import { isComment, TITLE_ROWS_MAX } from './titles.ts';

export interface LayoutOptions {
  /** Column that holds the key. */
  readonly key: string;
  /** Column to store instead of the whole row. */
  readonly value: string | undefined;
  /** The separator to try first, which the name of the file suggests. */
  readonly usualSeparator?: string;
  readonly separator?: string | undefined;
  readonly headerLine?: number | undefined;
  /** Either of these two says that the file has no header. */
  readonly columns?: readonly string[] | undefined;
  readonly header?: boolean | undefined;
  readonly trim?: boolean | undefined;
  readonly quotes?: boolean | undefined;
}

/** Where the table is in the file, and how it is written. */
export interface Layout {
  readonly dialect: Dialect;
  /** Empty for a column without a name. */
  readonly names: readonly string[];
  /** The columns that the options name, as the header spells them. */
  readonly key: string;
  readonly value: string | undefined;
  readonly hasHeader: boolean;
  readonly isHeaderQuoted: boolean;
  /** The line of the header, or else the first that may hold a record. */
  readonly firstLine: number;
  readonly titleLines: number;
  readonly blankLines: number;
}

export const SEPARATORS: readonly string[] = [',', ';', '\t', '|'];
/** Enough of a row to tell whether it is a comment, and which columns it lists. */
const TEXT_BYTES_MAX = 4096;

interface Row {
  readonly line: number;
  readonly fields: Fields;
  readonly text: string;
}

interface Header extends Row {
  readonly fields: readonly string[];
}

/** The beginning of the file, parsed with one candidate dialect. */
interface Candidate {
  readonly dialect: Dialect;
  /** Without blank rows. */
  readonly rows: readonly Row[];
  /** The first row that has the key column. */
  readonly header: Header | undefined;
  /** The row below the header, blank or not. Undefined if the head ends before it. */
  readonly next: Row | undefined;
  /** More of the file would not help. */
  readonly hasGivenUp?: true;
}

/**
 * Finds the header in the beginning of a file: it is the first row that has the key column under one of the
 * separators, or failing that has it in another letter case. Returns undefined if more of the file is needed, which is never so with `complete`.
 */
export function findLayout(
  head: Buffer,
  complete: boolean,
  options: LayoutOptions,
  bytesMax: number,
  isRespelled = false,
): Layout | undefined {
  const declared = declaredSeparator(head);
  const given = options.separator ?? declared;
  const usual = given ?? options.usualSeparator ?? ',';
  const declarations = declared === undefined ? 0 : 1;
  const firstLine = options.headerLine ?? 1 + declarations;
  const { offset, withText } = skipLines(head, firstLine - 1);
  const rowsMax = options.headerLine === undefined ? TITLE_ROWS_MAX + 1 : 1;
  const read = (separator: string, trim: boolean): Candidate => {
    const dialect = { separator, trim, quotes: options.quotes ?? true };
    const pieces = piecesOfHead(head.subarray(offset), complete, { dialect, bytesMax, firstLine });
    const rows: Row[] = [];
    let header: Header | undefined;
    let passed = 0;
    for (const piece of pieces) {
      if (header === undefined && passed === HEAD_LINES_MAX)
        return { dialect, rows, header, next: undefined, hasGivenUp: true };
      // Only blank rows lie below this header, which looks like a comment.
      if (passed++ > HEAD_LINES_MAX) break;
      const [fields = []] = piece.bytes.length === 0 ? [] : parseRows([piece], dialect);
      const row = { line: piece.line, fields, text: piece.bytes.toString('utf8', 0, TEXT_BYTES_MAX) };
      if (header !== undefined) {
        if (options.headerLine !== undefined || !isComment(header.text))
          return { dialect, rows, header, next: row };
        if (filled(fields) === 0) continue;
        // A comment may list the columns above the header.
        if (!listsColumnsOf(header, fields, options.key)) return { dialect, rows, header, next: row };
        rows.push(header);
      }
      if (typeof fields !== 'string' && filled(fields) > 0 && hasKey(fields, options.key))
        header = { ...row, fields };
      else if (filled(fields) > 0 && rows.push(row) >= rowsMax) break;
    }
    return { dialect, rows, header, next: undefined };
  };
  const candidates = [...new Set([usual, ...(given === undefined ? SEPARATORS : [])])].map((separator) =>
    options.trim === undefined
      ? withOrWithoutSpaces(read(separator, false), read(separator, true), options)
      : read(separator, options.trim),
  );

  const chosen = choose(candidates, usual);
  if (chosen?.header === undefined) {
    if (!complete && candidates.some(({ rows, hasGivenUp }) => rows.length < rowsMax && !hasGivenUp))
      return undefined;
    const spelled = otherSpelling(candidates, options.key);
    if (spelled !== undefined && !isRespelled)
      return findLayout(head, complete, { ...options, key: spelled }, bytesMax, true);
    if (candidates.some(({ rows, hasGivenUp }) => hasGivenUp && rows.length === 0))
      throw noDataInHead('Remove them, or give --header-line');
    throw new InputError(whyNoHeader(candidates, options));
  }
  const { dialect, header, rows, next } = chosen;
  const names = header.fields;
  // A row as full as the header may be the real header with the key column misspelt, and the rows below it data.
  const rival = rows.find(({ fields, text }) => filled(fields) >= filled(names) && !isComment(text));
  if (next === undefined && !complete && (rival !== undefined || isComment(header.text))) return undefined;
  const [similar] =
    rival === undefined || typeof rival.fields === 'string' ? [] : namesLike(options.key, rival.fields);
  // A blank line above the header, and none below it, sets it off from the titles.
  const isSetOff =
    header.line > (rows.at(-1)?.line ?? 0) + 1 && next !== undefined && filled(next.fields) > 0;
  if (rival !== undefined && (!isSetOff || similar !== undefined)) {
    throw new InputError(
      `line ${rival.line} has no column "${options.key}", but line ${header.line} has. ` +
        (isNumber(options.key) ? `${NO_HEADER_ADVICE}. If line ${header.line}` : 'If that line') +
        ` names the columns, give --header-line ${header.line}` +
        (similar === undefined ? '' : `, and otherwise --key "${similar}"`),
    );
  }
  const duplicate = firstRepeated(
    names.filter((name) => name !== ''),
    (name) => name,
  );
  if (duplicate !== undefined)
    throw new InputError(
      `two columns are named "${duplicate}" on line ${header.line}. Rename one. ${NO_HEADER_ADVICE}`,
    );
  const value = options.value === undefined ? undefined : columnNamed(options.value, names);
  const titleLines = Math.max(0, withText - declarations) + rows.length;
  const blankLines = Math.max(0, header.line - 1 - declarations - titleLines);
  const isHeaderQuoted = dialect.quotes && header.text.startsWith('"');
  const { key } = options;
  return {
    dialect,
    names,
    key,
    value,
    hasHeader: true,
    isHeaderQuoted,
    firstLine: header.line,
    titleLines,
    blankLines,
  };
}

/** Excel reads the separator from a first line such as `sep=;`. */
export function declaredSeparator(head: Buffer): string | undefined {
  return /^"?sep=([\t -!#-~])"?[,;\t]*(?=[\r\n])/i.exec(head.toString('latin1', 0, 256))?.[1];
}

/** The empty key names a first column without a name. */
function hasKey(fields: readonly string[], key: string): boolean {
  return key === '' ? fields[0] === '' : fields.includes(key);
}

function listsColumnsOf(comment: Row, fields: Fields, key: string): boolean {
  if (typeof fields === 'string') return false;
  return fields.includes(key) && fields.every((name) => comment.text.includes(name.trim()));
}

/** Returns the key column as the first row that has it in another letter case spells it. */
function otherSpelling(candidates: readonly Candidate[], key: string): string | undefined {
  const [first] = candidates
    .flatMap(({ rows }) => rows)
    .flatMap(({ line, fields }) => {
      if (typeof fields === 'string') return [];
      const like = namesLike(key, fields).length > 0 ? fields : fields.map((name) => name.trim());
      const names = [...new Set(namesLike(key, like))].filter((name) => name !== key);
      return names.length === 0 ? [] : [{ line, names }];
    })
    .toSorted((a, b) => a.line - b.line);
  const [name, other] = first?.names ?? [];
  if (other !== undefined)
    throw new InputError(
      `line ${first?.line} has the columns "${name}" and "${other}". Give --key one of them`,
    );
  return name;
}

export function columnNamed(value: string, names: readonly string[]): string {
  const [name, other] = names.includes(value) ? [value] : namesLike(value, names);
  if (name === undefined || other !== undefined) throw new InputError(noColumn(value, names));
  return name;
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
  const firsts = candidates.flatMap(({ rows }) => rows.slice(0, 1));
  const likeliest =
    firsts.find(({ fields }) => fields === TOO_MANY_COLUMNS) ??
    firsts.toSorted((a, b) => filled(b.fields) - filled(a.fields))[0];
  if (likeliest === undefined) {
    return headerLine === undefined
      ? 'it is empty, and its first line should name the columns'
      : `it has no text on line ${headerLine}, which --header-line names`;
  }
  const { line, fields } = likeliest;
  if (typeof fields === 'string')
    return `line ${line} should name the columns, but it cannot be read: ${fields}`;
  const similar = fields.find((name) => name.replace(/^#/, '').trim().toLowerCase() === key.toLowerCase());
  if (similar !== undefined) return `${noColumn(key, fields)} on line ${line}. Give --key "${similar}"`;
  if (fields[0] === '' && key !== '')
    return `${noColumn(key, fields)} on line ${line}. Check --key; --key "" names the first column. ${NO_HEADER_ADVICE}`;
  const advice = filled(fields) > 1 ? '' : ', --separator and --header-line';
  return `${noColumn(key, fields)} on line ${line}. Check --key${advice}. ${NO_HEADER_ADVICE}`;
}

function noColumn(name: string, names: readonly string[]): string {
  const all = names.map((each) => `"${each}"`).join(', ');
  return `it has no column "${name}", only ${all.length > 1000 ? `${all.slice(0, 1000)}...` : all}`;
}

export function separatorName(separator: string): string {
  return separator === '\t' ? 'tab' : `"${separator}"`;
}

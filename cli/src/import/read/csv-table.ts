import { plural } from '../../output/human.ts';
import type { Layout } from './csv-layout.ts';
import { type Fields, parseRows, rowWriter } from './csv.ts';
import { isNumber, looksLikeRecord, NO_HEADER_ADVICE } from './header-doubt.ts';
import {
  isBlank,
  type AnyRecord,
  InputError,
  JSON_TYPE,
  type RecordReader,
  TEXT_TYPE,
  keyFault,
  validKey,
} from './record.ts';
import type { Remarks } from '../report/remarks.ts';
import { type Piece, Splitter } from './splitter.ts';
import { ROWS_IN_QUOTES, StrayQuotes } from './stray-quotes.ts';
import { isComment, mayBeginComment } from './titles.ts';

interface TableOptions {
  readonly quotes?: boolean | undefined;
  readonly trim?: boolean | undefined;
  readonly headerLine?: number | undefined;
  readonly bytesMax: number;
}

const NO_QUOTES_ADVICE = '; if quotes are plain text in this file, give --no-quotes';
const ROWS_PER_PARSE = 1_000;
const ROW_NUMBER = /^\d+$/;

/** Reads a table of a known layout, from its header on. Each row is stored as a JSON object of strings. */
export class CsvTable implements RecordReader {
  readonly #layout: Layout;
  readonly #remarks: Remarks;
  readonly #splitter: Splitter;
  readonly #toJson: (fields: readonly string[]) => string;
  readonly #keyAt: number;
  readonly #valueAt: number | undefined;
  /** The columns that `--value` leaves out. */
  readonly #dropped: readonly string[];
  /** The columns up to the last one that has a name. */
  readonly #namedWidth: number;
  readonly #warnOfSpaces: boolean;
  /** No option has said whether the first line is a header, and no row has been compared with it. */
  #isHeaderInDoubt: boolean;
  #firstRowWidth: number | undefined;
  /** The first column has no name and numbers the rows, as pandas and R write it. */
  #hasIndex = false;
  /** A record began like a comment, so such a line may be a damaged record. */
  #hasCommentLikeRecord = false;
  #hasRecord = false;
  #number = 0;

  constructor(layout: Layout, { quotes, trim, headerLine, bytesMax }: TableOptions, remarks: Remarks) {
    const { dialect, names, firstLine, key, value, isHeaderQuoted } = layout;
    this.#layout = layout;
    this.#remarks = remarks;
    this.#toJson = rowWriter(names);
    this.#keyAt = names.indexOf(key);
    const mayHaveStrays = dialect.separator === '\t' && quotes === undefined;
    const strayQuotes = mayHaveStrays ? new StrayQuotes(names, this.#keyAt, isHeaderQuoted) : undefined;
    this.#splitter = new Splitter({ dialect, bytesMax, firstLine, strayQuotes });
    this.#valueAt = value === undefined ? undefined : names.indexOf(value);
    this.#dropped = names.filter((name) => ![key, value, ''].includes(name));
    this.#namedWidth = names.findLastIndex((name) => name !== '') + 1;
    this.#isHeaderInDoubt = layout.hasHeader && headerLine === undefined;
    this.#warnOfSpaces = trim === undefined && !dialect.trim;
  }

  push(chunk: Buffer): AnyRecord[] {
    return this.#readAll(this.#splitter.push(chunk));
  }

  end(): AnyRecord[] {
    const records = this.#readAll(this.#splitter.end());
    this.#checkHeaderAgainst([]);
    return records;
  }

  #readAll(pieces: Iterable<Piece>): AnyRecord[] {
    const records: AnyRecord[] = [];
    const group: Piece[] = [];
    for (const piece of pieces)
      if (group.push(piece) === ROWS_PER_PARSE) records.push(...this.#read(group.splice(0)));
    return [...records, ...this.#read(group)];
  }

  #read(pieces: readonly Piece[]): AnyRecord[] {
    const records: AnyRecord[] = [];
    const rows = parseRows(pieces, this.#layout.dialect);
    for (const [i, piece] of pieces.entries()) {
      const { line } = piece;
      if (this.#layout.hasHeader && line === this.#layout.firstLine) continue;
      const fields = this.#asPlainText(piece) ?? rows[i] ?? [];
      if (typeof fields !== 'string' && fields.every(isBlank)) {
        this.#remarks.noteBlankRow(line);
        continue;
      }
      if (this.#isComment(piece, fields)) {
        this.#remarks.comments++;
        continue;
      }
      const number = ++this.#number;
      if (number === 1 && typeof fields !== 'string') this.#warnOfHeader(line, fields);
      if (typeof fields !== 'string') this.#checkHeaderAgainst(fields);
      const made = typeof fields === 'string' ? fields : this.#make(fields, line);
      if (typeof made === 'string')
        records.push({
          kind: 'malformed',
          number,
          line,
          // A missing or stray separator shifts every field but the first.
          key: typeof fields !== 'string' && this.#keyAt === 0 ? validKey(fields[0]) : undefined,
          reason: made + this.#advice(piece),
          source: piece.bytes,
        });
      else records.push({ kind: 'record', number, line, ...made });
    }
    return records;
  }

  /** Returns the fields of a line with a stray quote, unless another of its fields shows that its writer does quote. */
  #asPlainText(piece: Piece): Fields | undefined {
    if (piece.mayBePlain !== true) return undefined;
    const { dialect, isHeaderQuoted } = this.#layout;
    const [fields] = parseRows([{ ...piece, fault: undefined }], { ...dialect, quotes: false });
    if (isHeaderQuoted || typeof fields !== 'object' || fields.length < this.#namedWidth) return undefined;
    if (fields.some((field) => /^"(?:[^"]|"")*"$/.test(field))) return undefined;
    this.#remarks.warnOfRow(piece.line, `kept a stray quote as text${NO_QUOTES_ADVICE}`);
    return fields;
  }

  /** A line that begins like a comment is one if it could not be a record. */
  #isComment({ line, lastLine, bytes }: Piece, fields: Fields): boolean {
    if (!mayBeginComment(bytes[0]) || lastLine > line || typeof fields === 'string') return false;
    const isMarked = isComment(bytes.toString());
    const fits = fields.length >= this.#namedWidth && fields.length <= this.#layout.names.length;
    if (!fits || (fields.slice(1).every(isBlank) && this.#keyAt > 0))
      return isMarked && !this.#hasCommentLikeRecord;
    if (!isMarked) return false;
    this.#hasCommentLikeRecord = true;
    this.#remarks.warnOfRow(
      line,
      'the row begins like a comment, but fits the columns and counts as a record',
    );
    return false;
  }

  #checkHeaderAgainst(row: readonly string[]): void {
    if (!this.#isHeaderInDoubt) return;
    this.#isHeaderInDoubt = false;
    const { names, firstLine } = this.#layout;
    if (looksLikeRecord(names, row, this.#keyAt))
      this.#remarks.warnOfRow(
        firstLine,
        `the row looks like a record, but was taken as the header and not stored. ${NO_HEADER_ADVICE}, and import it again with --replace. ` +
          `Otherwise --header-line ${firstLine} ends this warning`,
      );
  }

  #warnOfHeader(line: number, fields: readonly string[]): void {
    const { key, hasHeader } = this.#layout;
    if (!hasHeader && fields.length > 1 && fields.slice(1).every(isBlank))
      this.#remarks.warnOfRow(line, 'the row looks like a title, but counts as a record');
    if (hasHeader && key !== '' && fields.includes(key) && fields[this.#keyAt] !== key)
      this.#remarks.warnOfRow(
        line,
        `the row also has "${key}"; if it is the header, give --header-line ${line}`,
      );
  }

  #advice({ line, lastLine, fault, bytes }: Piece): string {
    const lines = lastLine > line ? ` (the record runs to line ${lastLine})` : '';
    if (fault !== undefined && this.#layout.dialect.separator === '\t')
      return `${lines}${NO_QUOTES_ADVICE}${fault === ROWS_IN_QUOTES ? ', and otherwise --quotes' : ''}`;
    return lines === '' && bytes.includes('\r')
      ? '; it contains a CR, but the header does not end with one'
      : lines;
  }

  /** Returns the key and value to store, or the reason why the row is malformed. */
  #make(fields: readonly string[], line: number) {
    const key = fields[this.#keyAt] ?? '';
    const fault = this.#widthFault(fields, line) ?? keyFault(key);
    if (fault !== undefined) return fault;
    this.#warn(fields, key, line);
    if (!this.#hasRecord) this.#noteUnnamed();
    this.#hasRecord = true;
    const source = Buffer.from(this.#toJson(fields));
    if (this.#valueAt === undefined) return { key, value: source, contentType: JSON_TYPE, source };
    const value = Buffer.from(fields[this.#valueAt] ?? '');
    return { key, value, contentType: TEXT_TYPE, source, dropped: this.#dropped };
  }

  #noteUnnamed(): void {
    const { notes } = this.#remarks;
    if (this.#hasIndex) notes.push('Left out the first column, which has no name and numbers the rows');
    const unnamed = this.#layout.names.filter((name, at) => name === '' && at !== this.#keyAt).length;
    const empty = unnamed - (this.#hasIndex ? 1 : 0);
    if (empty > 0) notes.push(`Left out ${plural(empty, 'column')} without a name`);
  }

  #widthFault(fields: readonly string[], line: number): string | undefined {
    const { names, firstLine } = this.#layout;
    const isNumbered = names[0] === '' && this.#keyAt !== 0 && ROW_NUMBER.test(fields[0] ?? '');
    if (this.#firstRowWidth === undefined && isNumbered) this.#hasIndex = true;
    this.#firstRowWidth ??= fields.length;
    const first = this.#hasIndex && isNumbered ? 1 : 0;
    const stray = fields.findIndex(
      (field, at) => at >= first && at !== this.#keyAt && (names[at] ?? '') === '' && !isBlank(field),
    );
    // One row that is wider than the others has a separator in a value, even if its last field happens to be empty.
    const wider = fields.length > names.length && (fields.length !== this.#firstRowWidth || stray !== -1);
    if (wider || fields.length < this.#namedWidth)
      return `${fields.length} fields under ${names.length} columns`;
    if (stray === -1) return undefined;
    if (this.#number === 1 && stray < this.#namedWidth) {
      throw new InputError(
        `column ${stray + 1} has no name on line ${firstLine}, but a value on line ${line}. Name or remove the column` +
          (stray === 0 ? ', or give --key "" if it holds the keys' : '') +
          (isNumber(this.#layout.key) ? `. ${NO_HEADER_ADVICE}` : ''),
      );
    }
    return `column ${stray + 1} has a value but no name`;
  }

  #warn(fields: readonly string[], key: string, line: number): void {
    const { names } = this.#layout;
    const remarks = this.#remarks;
    if (fields.length > names.length)
      remarks.warnOfRow(line, 'left out the empty fields beyond the last column');
    const mayBeHeader = key === names[this.#keyAt] && (this.#layout.hasHeader || !isNumber(key));
    if (mayBeHeader && names.every((name, at) => name === fields[at]))
      remarks.warnOfRow(line, 'the row repeats the header, and counts as a record');
    if (!this.#warnOfSpaces) return;
    if (key !== key.trim())
      remarks.warnOfRow(line, 'the key begins or ends with a space; --trim removes spaces outside quotes');
    else if (fields.length > 1 && fields.every((field, at) => at === 0 || field.startsWith(' ')))
      remarks.warnOfRow(line, 'kept the space after each separator; --trim removes spaces outside quotes');
  }
}

import type { Layout } from './csv-layout.ts';
import { isBlank, parseRows, rowWriter } from './csv.ts';
import { type AnyRecord, InputError, JSON_TYPE, type RecordReader, TEXT_TYPE, keyFault } from './record.ts';
import type { Remarks } from '../report/remarks.ts';
import { type Piece, Splitter } from './splitter.ts';

interface TableOptions {
  readonly key: string;
  readonly value: string | undefined;
  readonly trim?: boolean | undefined;
  readonly bytesMax: number;
}

/** Reads a table of a known layout, from its header on. Each row is stored as a JSON object of strings. */
export class CsvTable implements RecordReader {
  readonly #layout: Layout;
  readonly #remarks: Remarks;
  readonly #splitter: Splitter;
  readonly #toJson: (fields: readonly string[]) => string;
  readonly #keyAt: number;
  readonly #valueAt: number | undefined;
  /** The columns up to the last one that has a name. */
  readonly #namedWidth: number;
  readonly #warnOfSpaces: boolean;
  #firstRowWidth: number | undefined;
  #number = 0;

  constructor(layout: Layout, { key, value, trim, bytesMax }: TableOptions, remarks: Remarks) {
    const { dialect, names, headerLine } = layout;
    this.#layout = layout;
    this.#remarks = remarks;
    this.#splitter = new Splitter({ dialect, bytesMax, firstLine: headerLine });
    this.#toJson = rowWriter(names);
    this.#keyAt = names.indexOf(key);
    this.#valueAt = value === undefined ? undefined : names.indexOf(value);
    this.#namedWidth = names.findLastIndex((name) => name !== '') + 1;
    this.#warnOfSpaces = trim === undefined && !dialect.trim;
  }

  push(chunk: Buffer): AnyRecord[] {
    return this.#read(this.#splitter.push(chunk));
  }

  end(): AnyRecord[] {
    return this.#read(this.#splitter.end());
  }

  #read(pieces: readonly Piece[]): AnyRecord[] {
    const records: AnyRecord[] = [];
    const rows = parseRows(pieces, this.#layout.dialect);
    for (const [i, piece] of pieces.entries()) {
      const { line } = piece;
      const fields = rows[i] ?? [];
      if (line === this.#layout.headerLine) continue;
      if (typeof fields !== 'string' && fields.every(isBlank)) {
        this.#remarks.blankRows++;
        continue;
      }
      const number = ++this.#number;
      if (typeof fields !== 'string') this.#warnOfMisreading(piece, fields, number);
      const made = typeof fields === 'string' ? fields : this.#make(fields, line);
      if (typeof made === 'string')
        records.push({
          kind: 'malformed',
          number,
          line,
          reason: made + this.#advice(piece),
          source: piece.bytes,
        });
      else records.push({ kind: 'record', number, line, ...made });
    }
    return records;
  }

  /** Warns of rows that are well formed but suggest a wrong header line or wrong quoting. */
  #warnOfMisreading({ line, lastLine, bytes }: Piece, fields: readonly string[], number: number): void {
    const { names, dialect } = this.#layout;
    const keyName = names[this.#keyAt] ?? '';
    if (number === 1 && fields.includes(keyName) && fields[this.#keyAt] !== keyName)
      this.#remarks.warnOfRow(
        line,
        `the row also has "${keyName}"; if it is the header, give --header-line ${line}`,
      );
    if (lastLine === line || dialect.separator !== '\t' || names.length < 2) return;
    const lines = bytes
      .toString()
      .split(/[\r\n]+/)
      .filter((each) => each !== '');
    if (lines.every((each) => each.split('\t').length === names.length))
      this.#remarks.warnOfRow(
        line,
        'a quoted field spans lines that look like rows; if quotes are plain text in this file, give --no-quotes',
      );
  }

  #advice({ line, lastLine, fault, bytes }: Piece): string {
    const lines = lastLine > line ? ` (the record runs to line ${lastLine})` : '';
    if (fault !== undefined && this.#layout.dialect.separator === '\t')
      return `${lines}; if quotes are plain text in this file, give --no-quotes`;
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
    const source = Buffer.from(this.#toJson(fields));
    if (this.#valueAt === undefined) return { key, value: source, contentType: JSON_TYPE, source };
    return { key, value: Buffer.from(fields[this.#valueAt] ?? ''), contentType: TEXT_TYPE, source };
  }

  #widthFault(fields: readonly string[], line: number): string | undefined {
    const { names, headerLine } = this.#layout;
    this.#firstRowWidth ??= fields.length;
    const stray = fields.findIndex((field, at) => (names[at] ?? '') === '' && !isBlank(field));
    // One row that is wider than the others has a separator in a value, even if its last field happens to be empty.
    const wider = fields.length > names.length && (fields.length !== this.#firstRowWidth || stray !== -1);
    if (wider || fields.length < this.#namedWidth)
      return `${fields.length} fields under ${names.length} columns`;
    if (stray === -1) return undefined;
    if (this.#number === 1 && stray < this.#namedWidth) {
      throw new InputError(
        `column ${stray + 1} has no name on line ${headerLine}, but a value on line ${line}. Name or remove the column`,
      );
    }
    return `column ${stray + 1} has a value but no name`;
  }

  #warn(fields: readonly string[], key: string, line: number): void {
    const { names } = this.#layout;
    const remarks = this.#remarks;
    if (fields.length > names.length)
      remarks.warnOfRow(line, 'left out the empty fields beyond the last column');
    if (key === names[this.#keyAt] && names.every((name, at) => name === fields[at]))
      remarks.warnOfRow(line, 'the row repeats the header, and counts as a record');
    if (!this.#warnOfSpaces) return;
    if (key !== key.trim())
      remarks.warnOfRow(line, 'the key begins or ends with a space; --trim removes spaces outside quotes');
    else if (fields.length > 1 && fields.every((field, at) => at === 0 || field.startsWith(' ')))
      remarks.warnOfRow(line, 'kept the space after each separator; --trim removes spaces outside quotes');
  }
}

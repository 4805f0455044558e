import { isBlank } from './record.ts';

export const ROWS_IN_QUOTES = 'a quoted field spans lines that look like rows';

/**
 * A spreadsheet quotes a TSV field that has a line break or a tab. A database writes quotes as they are, so that one at
 * the start of a field seems to open it. This tells the two apart for a record that spans lines, by reading its lines as rows.
 */
export class StrayQuotes {
  /** The number of columns. */
  readonly width: number;
  readonly #namedWidth: number;
  readonly #keyAt: number;
  readonly #isHeaderQuoted: boolean;

  constructor(names: readonly string[], keyAt: number, isHeaderQuoted: boolean) {
    this.width = names.length;
    this.#namedWidth = names.findLastIndex((name) => name !== '') + 1;
    this.#keyAt = keyAt;
    this.#isHeaderQuoted = isHeaderQuoted;
  }

  /** Judges a record whose quotes are well formed and that has `fields` fields. */
  judge(record: Buffer, fields: number): 'record' | 'rows' | 'doubt' {
    const areRows = this.#areRows(record);
    const rows = areRows.filter(Boolean).length;
    if (fields < this.#namedWidth || fields > this.width) return rows > 1 ? 'rows' : 'record';
    // A stray quote is closed by another one in a row, which may have too few or too many fields.
    if (!(rows > 1 && areRows.at(-1) === true) && !(rows > 0 && endsInQuotedRow(record))) return 'record';
    // No table that is pasted into one field looks like this.
    if (rows === areRows.length && rows > 2 && this.width > 1) return 'rows';
    return this.#isHeaderQuoted || /[^\t"]""/.test(record.toString()) ? 'record' : 'doubt';
  }

  /** Tells whether a row or the rest of a field follows the first line. The last line of a record that `isCut` does not count. */
  secondLine(record: Buffer, isCut: boolean): 'row' | 'text' | 'none' {
    const [, isRow] = this.#areRows(record).slice(0, isCut ? -1 : undefined);
    if (isRow === undefined) return 'none';
    return isRow ? 'row' : 'text';
  }

  #areRows(record: Buffer): boolean[] {
    return record
      .toString()
      .split(/[\r\n]+/)
      .filter((line) => !isBlank(line))
      .map((line) => {
        const fields = line.split('\t');
        const isFull = fields.length >= this.#namedWidth && fields.slice(this.width).every(isBlank);
        return isFull && !isBlank(fields[this.#keyAt] ?? '');
      });
  }
}

/** Whether the last line begins inside the quotes, with some text and a tab. */
function endsInQuotedRow(record: Buffer): boolean {
  const last =
    record
      .toString()
      .trimEnd()
      .split(/[\r\n]/)
      .at(-1) ?? '';
  return /^[^\t"]+\t[^"]*"/.test(last);
}

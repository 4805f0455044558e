import { formatCount, plural } from '../../output/human.ts';
import { InputError } from '../read/record.ts';

/** A spreadsheet can write all its 1,048,576 rows, however few are filled. */
export const BLANK_RUN_MAX = 1_100_000;

/** How the input was read, and what was left out of it. */
export interface InputSummary {
  readonly format: 'ndjson' | 'json' | 'csv';
  readonly encoding: string;
  readonly gzip: boolean;
  /** Null for JSON. */
  readonly separator: string | null;
  readonly blankRows: number;
  /** Lines above the header of a table, or above JSON. */
  readonly titleLines: number;
  /** Sentences for the user, without the final period: what was skipped or assumed. Empty for a plain file. */
  readonly notes: readonly string[];
  /** Like `notes`, for assumptions that may be wrong. */
  readonly warnings: readonly string[];
}

/** Each stage of reading writes here what it skipped or assumed. */
export class Remarks {
  format: InputSummary['format'] = 'ndjson';
  encoding = 'utf-8';
  gzip = false;
  separator: string | null = null;
  blankRows = 0;
  titleLines = 0;
  /** Lines among the records. */
  comments = 0;
  readonly notes: string[] = [];
  readonly warnings: string[] = [];
  readonly #rows = new Map<string, { readonly firstLine: number; count: number }>();
  /** The latest run of blank lines. */
  #blank = { firstLine: 0, lastLine: -1 };

  /** Throws {@link InputError} if too many follow each other, as in a small gzip file that unpacks to nothing else. */
  noteBlankRow(line: number): void {
    const firstLine = line === this.#blank.lastLine + 1 ? this.#blank.firstLine : line;
    if (line - firstLine >= BLANK_RUN_MAX)
      throw new InputError(
        `more than ${formatCount(BLANK_RUN_MAX)} blank lines begin on line ${firstLine}. Remove them`,
      );
    this.#blank = { firstLine, lastLine: line };
    this.blankRows++;
  }

  /** Counts a row that has an oddity. All rows with the same `text` make one warning. */
  warnOfRow(line: number, text: string): void {
    const seen = this.#rows.get(text);
    if (seen === undefined) this.#rows.set(text, { firstLine: line, count: 1 });
    else seen.count++;
  }

  noteTitles(below: string): void {
    this.notes.push(`Skipped ${plural(this.titleLines, 'line')} above ${below}`);
  }

  noteSpelling(what: 'column' | 'field', given: string, spelled: string): void {
    if (spelled !== given) this.notes.push(`Took the ${what} "${spelled}" for "${given}"`);
  }

  summary(): InputSummary {
    const { format, encoding, gzip, separator, blankRows, titleLines } = this;
    const notes = [...this.notes];
    if (blankRows > 0 && format === 'csv') notes.push(`Skipped ${plural(blankRows, 'blank row')}`);
    if (this.comments > 0) notes.push(`Skipped ${plural(this.comments, 'comment')}`);
    const rows = [...this.#rows].map(
      ([text, { firstLine, count }]) =>
        `line ${firstLine}${count === 1 ? '' : ` and ${plural(count - 1, 'other')}`}: ${text}`,
    );
    return {
      format,
      encoding,
      gzip,
      separator,
      blankRows,
      titleLines,
      notes,
      warnings: [...this.warnings, ...rows],
    };
  }
}

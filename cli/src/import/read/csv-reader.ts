import { plural } from '../../output/human.ts';
import { type Layout, type LayoutOptions, findLayout, separatorName, skipLines } from './csv-layout.ts';
import { CsvTable } from './csv-table.ts';
import { type AnyRecord, RECORD_BYTES_MAX, type RecordReader } from './record.ts';
import type { Remarks } from '../report/remarks.ts';

export interface CsvOptions extends LayoutOptions {
  readonly recordBytesMax?: number;
}

/** Holds the beginning of a file back until its header is found, and passes the table to a CsvTable. */
export class CsvReader implements RecordReader {
  readonly #options: CsvOptions;
  readonly #remarks: Remarks;
  readonly #bytesMax: number;
  #head = Buffer.alloc(0);
  #searchedBytes = 0;
  #table: CsvTable | undefined;

  constructor(options: CsvOptions, remarks: Remarks) {
    this.#options = options;
    this.#remarks = remarks;
    this.#bytesMax = options.recordBytesMax ?? RECORD_BYTES_MAX;
    remarks.format = 'csv';
  }

  push(chunk: Buffer): AnyRecord[] {
    if (this.#table !== undefined) return this.#table.push(chunk);
    this.#head = Buffer.concat([this.#head, chunk]);
    // Each search starts over, so a long head is searched only when it has doubled.
    if (this.#searchedBytes > 4096 && this.#head.length < 2 * this.#searchedBytes) return [];
    this.#searchedBytes = this.#head.length;
    return this.#begin(this.#head.length > Math.max(this.#bytesMax, RECORD_BYTES_MAX));
  }

  end(): AnyRecord[] {
    const records = this.#table === undefined ? this.#begin(true) : [];
    return [...records, ...(this.#table?.end() ?? [])];
  }

  #begin(complete: boolean): AnyRecord[] {
    const head = this.#head;
    const layout = findLayout(head, complete, this.#options, this.#bytesMax);
    if (layout === undefined) return [];
    this.#head = Buffer.alloc(0);
    this.#describe(layout);
    this.#table = new CsvTable(layout, { ...this.#options, bytesMax: this.#bytesMax }, this.#remarks);
    return this.#table.push(head.subarray(skipLines(head, layout.headerLine - 1).offset));
  }

  #describe({ dialect, names, headerLine, titleLines, blankLines }: Layout): void {
    const remarks = this.#remarks;
    const { notes, warnings } = remarks;
    const { separator, usualSeparator = ',', trim } = this.#options;
    remarks.separator = dialect.separator;
    remarks.titleLines = titleLines;
    remarks.blankRows += blankLines;
    if (dialect.separator !== (separator ?? usualSeparator))
      notes.push(`Took ${separatorName(dialect.separator)} as the separator`);
    if (titleLines > 0)
      notes.push(`Skipped ${plural(titleLines, 'line')} above the header on line ${headerLine}`);
    const unnamed = names.filter((name) => name === '').length;
    if (unnamed > 0) notes.push(`Left out ${plural(unnamed, 'column')} without a name`);
    if (trim !== undefined) return;
    const spaced = names.find((name) => name !== name.trim());
    if (dialect.trim)
      notes.push('Removed the spaces around fields, because the header has them too; --no-trim keeps them');
    else if (spaced !== undefined)
      warnings.push(
        `the column name "${spaced}" begins or ends with a space; --trim removes spaces outside quotes`,
      );
  }
}

import { type Layout, type LayoutOptions, findLayout, separatorName, skipLines } from './csv-layout.ts';
import { headerlessLayout } from './csv-headerless.ts';
import { CsvTable } from './csv-table.ts';
import { Head } from './head.ts';
import { type AnyRecord, RECORD_BYTES_MAX, type RecordReader } from './record.ts';
import type { Remarks } from '../report/remarks.ts';

export interface CsvOptions extends LayoutOptions {
  readonly recordBytesMax?: number;
}

/** Holds the beginning of a file back until its layout is known, and passes the table to a CsvTable. */
export class CsvReader implements RecordReader {
  readonly #options: CsvOptions;
  readonly #remarks: Remarks;
  readonly #bytesMax: number;
  readonly #head = new Head();
  #table: CsvTable | undefined;

  constructor(options: CsvOptions, remarks: Remarks) {
    this.#options = options;
    this.#remarks = remarks;
    this.#bytesMax = options.recordBytesMax ?? RECORD_BYTES_MAX;
    remarks.format = 'csv';
  }

  push(chunk: Buffer): AnyRecord[] {
    if (this.#table !== undefined) return this.#table.push(chunk);
    return this.#head.add(chunk) ? this.#begin(this.#head.isFull) : [];
  }

  end(): AnyRecord[] {
    const records = this.#table === undefined ? this.#begin(true) : [];
    return [...records, ...(this.#table?.end() ?? [])];
  }

  #begin(complete: boolean): AnyRecord[] {
    const head = this.#head.bytes;
    const { columns, header } = this.#options;
    const layoutOf = columns !== undefined || header === false ? headerlessLayout : findLayout;
    const layout = layoutOf(head, complete, this.#options, this.#bytesMax);
    if (layout === undefined) return [];
    this.#head.take();
    this.#describe(layout);
    this.#table = new CsvTable(layout, { ...this.#options, bytesMax: this.#bytesMax }, this.#remarks);
    return this.#table.push(head.subarray(skipLines(head, layout.firstLine - 1).offset));
  }

  #describe({ dialect, names, key, value, firstLine, titleLines, blankLines }: Layout): void {
    const remarks = this.#remarks;
    const { notes, warnings } = remarks;
    const { separator, usualSeparator = ',', trim } = this.#options;
    remarks.separator = dialect.separator;
    remarks.titleLines = titleLines;
    remarks.blankRows += blankLines;
    if (dialect.separator !== (separator ?? usualSeparator))
      notes.push(`Took ${separatorName(dialect.separator)} as the separator`);
    if (titleLines > 0) remarks.noteTitles(`the header on line ${firstLine}`);
    remarks.noteSpelling('column', this.#options.key, key);
    remarks.noteSpelling('column', this.#options.value ?? '', value ?? '');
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

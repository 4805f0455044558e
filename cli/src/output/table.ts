import { forStdout } from './terminal.ts';

/** A column of a table in the style of kubectl: upper-case headings, two spaces between columns, no rules. */
export interface Column<Row> {
  readonly title: string;
  readonly value: (row: Row) => string;
  readonly align?: 'right';
  /** Colours a padded cell; widths are measured without it. */
  readonly paint?: (cell: string, row: Row) => string;
}

const GAP = '  ';

export function formatTable<Row>(columns: readonly Column<Row>[], rows: readonly Row[]): string {
  const drawn = columns.map((column) => {
    const cells = rows.map((row) => forStdout(column.value(row)));
    const width = Math.max(column.title.length, ...cells.map(widthOf));
    const pad = (text: string): string => {
      const space = ' '.repeat(width - widthOf(text));
      return column.align === 'right' ? space + text : text + space;
    };
    return {
      title: pad(column.title),
      cells: rows.map((row, i) => {
        const cell = pad(cells[i] ?? '');
        return column.paint === undefined ? cell : column.paint(cell, row);
      }),
    };
  });
  const lines = [drawn.map((column) => column.title)];
  rows.forEach((_, i) => lines.push(drawn.map((column) => column.cells[i] ?? '')));
  return lines.map((cells) => `${cells.join(GAP).trimEnd()}\n`).join('');
}

let graphemes: Intl.Segmenter | undefined;

/**
 * Counts graphemes. Double-width characters count as one, because detecting them would need a Unicode table.
 */
function widthOf(text: string): number {
  // Creating a segmenter takes 13 ms, a tenth of a short command.
  if (/^[\x20-\x7e]*$/.test(text)) return text.length;
  graphemes ??= new Intl.Segmenter('en');
  return Array.from(graphemes.segment(text)).length;
}

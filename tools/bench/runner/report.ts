export function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Cells by the titles of their columns. A number is rounded to a whole one. */
export type Row = Readonly<Record<string, string | number>>;

/**
 * Returns a function that prints a row at once, because the next may take minutes. The first row sets the
 * titles and the widths. The first column is aligned left, and is at least `firstWidth` wide.
 */
export function tablePrinter(firstWidth = 0): (row: Row) => void {
  let widths: readonly number[] | undefined;
  const printCells = (cells: readonly string[]) =>
    print(cells.map((cell, i) => cell[i === 0 ? 'padEnd' : 'padStart'](widths?.[i] ?? 0)).join('  '));
  return (row) => {
    const cells = Object.values(row).map((cell) =>
      typeof cell === 'number' ? Math.round(cell).toLocaleString('en-US') : cell,
    );
    if (widths === undefined) {
      const titles = Object.keys(row);
      widths = titles.map((title, i) =>
        Math.max(title.length, cells[i]?.length ?? 0, i === 0 ? firstWidth : 9),
      );
      printCells(titles);
    }
    printCells(cells);
  };
}

export function printTable(title: string, rows: readonly Row[]): void {
  print(`\n${title}`);
  rows.forEach(tablePrinter(Math.max(...rows.map((row) => String(Object.values(row)[0]).length))));
}

import { execFileSync } from 'node:child_process';
import { closeSync, openSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { Command } from 'commander';
import { aboveZero } from './runner/flags.ts';
import type { Measurement, ReaderName } from './import-reader.ts';
import { scratchFolder } from './runner/filled-store.ts';
import { printTable } from './runner/report.ts';

const GROWTH_MAX = 1.5;
const ROOT = join(import.meta.dirname, '../..');

interface FileShape {
  readonly file: string;
  readonly head: string;
  readonly row: (id: number) => string;
  readonly tail: string;
}

const csvRow = (id: number): string =>
  `${id},Zürich ${id},"Zurich, Zurigo",CH,PPLA,${id * 7},47.36667,8.55\n`;
const jsonRow = (id: number): string =>
  `{"id":${id},"name":"Zürich ${id}","also":"Zurich, Zurigo","population":${id * 7},"at":[47.36667,8.55]}`;
const HEADER = 'id,name,also,country,kind,population,latitude,longitude\n';

const CSV: FileShape = { file: 'rows.csv', head: HEADER, row: csvRow, tail: '' };
const NDJSON: FileShape = { file: 'rows.ndjson', head: '', row: (id) => `${jsonRow(id)}\n`, tail: '' };
const ARRAY: FileShape = {
  file: 'array.json',
  head: '[',
  row: (id) => (id === 0 ? '' : ',') + jsonRow(id),
  tail: ']',
};
/** Each of these is one record that never ends. */
const ENDLESS: readonly FileShape[] = [
  { file: 'open-quote.csv', head: `${HEADER}0,"`, row: () => `${'x'.repeat(99)}\n`, tail: '' },
  { file: 'one-line.ndjson', head: '', row: jsonRow, tail: '' },
  { file: 'open-quote.json', head: '[{"id":"', row: () => 'x'.repeat(100), tail: '' },
];

/**
 * The CPU time and peak memory of reading generated files for `circlet import`, without a cluster. Each
 * measurement runs in its own process. Exits with 1 if Circlet's reader loses records, or if its memory grows
 * with the file size.
 */
export const preset = new Command('import')
  .option('--megabytes <n>', 'size of the files on which readers are compared', aboveZero, 20)
  .option(
    '--large [files...]',
    'instead, compare peak memory at 100 MB and 1 GB, for the named files or for all',
  )
  .option('--before <commit>', 'a commit with the earlier readers', RELEASE.format5)
  .action(({ megabytes, large, before }: { megabytes: number; large?: true | string[]; before: string }) => {
    if (!(megabytes > 0)) throw new Error('--megabytes must be a positive number');
    using folder = scratchFolder();
    if (large === undefined) compareReaders(folder.path, megabytes, before);
    else compareSizes(folder.path, large);
  });

/** Writes a file of about `size` MB, and returns its number of rows. */
function generate(folder: string, { file, head, row, tail }: FileShape, size: number): number {
  const fd = openSync(join(folder, file), 'w');
  writeFileSync(fd, head);
  let rows = 0;
  for (let bytes = 0; bytes < size * 1e6;) {
    const block = Buffer.from(Array.from({ length: 1_000 }, () => row(rows++)).join(''));
    writeFileSync(fd, block);
    bytes += block.length;
  }
  writeFileSync(fd, tail);
  closeSync(fd);
  return rows;
}

function measure(folder: string, reader: ReaderName, { file }: FileShape): Measurement {
  const args = [join(import.meta.dirname, 'import-reader.ts'), reader, join(folder, file), folder];
  return JSON.parse(execFileSync(process.execPath, args, { encoding: 'utf8' }));
}

function compareReaders(folder: string, megabytes: number, before: string): void {
  const archive = execFileSync('git', ['archive', before, 'cli/src', 'cli/package.json'], {
    cwd: ROOT,
    maxBuffer: 2 ** 26,
  });
  execFileSync('tar', ['-x', '-C', folder], { input: archive });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  const cases: [FileShape, ReaderName[], string][] = [
    [CSV, ['current', 'before', 'csv-parse'], '1,"Best" city,,,,,,\n'],
    [NDJSON, ['current', 'before'], '{"id":tru}\n'],
    [ARRAY, ['current', '@streamparser/json'], ',{"id":tru}'],
  ];
  const table = cases.flatMap(([shape, readers, malformed]) => {
    const rows = generate(folder, shape, megabytes);
    // Leave out all other quotes, as in most CSV files: a later quote would close the malformed one by
    // chance.
    const row = (id: number): string =>
      id === 1 ? malformed : shape.row(id).replace(/,"Zurich, Zurigo"/, ',Zurich');
    const damaged = { ...shape, file: `damaged-${shape.file}`, row };
    const good = generate(folder, damaged, 0.01) - 1;
    return readers.map((reader) => {
      const { records, cpuSeconds, peakMiB } = measure(folder, reader, shape);
      const kept = measure(folder, reader, damaged).records;
      if (reader === 'current' && (records !== rows || kept !== good)) process.exitCode = 1;
      return {
        file: shape.file,
        reader: reader.padStart(18),
        'MB/CPU-s': megabytes / cpuSeconds,
        'records/CPU-s': records / cpuSeconds,
        'peak MiB': peakMiB,
        'kept around a malformed record': `${kept} of ${good}`,
      };
    });
  });
  printTable(`Files of ${megabytes} MB`, table);
}

function compareSizes(folder: string, files: true | readonly string[]): void {
  const all = [CSV, NDJSON, ARRAY, ...ENDLESS];
  const shapes = all.filter(({ file }) => files === true || files.includes(file));
  if (shapes.length === 0) throw new Error(`--large takes ${all.map(({ file }) => file).join(', ')}`);
  const table = shapes.map((shape) => {
    const [small = 0, big = 0] = [100, 1_000].map((size) => {
      const rows = generate(folder, shape, size);
      const { records, peakMiB } = measure(folder, 'current', shape);
      rmSync(join(folder, shape.file));
      if (records !== (ENDLESS.includes(shape) ? 0 : rows)) process.exitCode = 1;
      return peakMiB;
    });
    if (big > small * GROWTH_MAX) process.exitCode = 1;
    return { file: shape.file, 'peak MiB, 100 MB': small, 'peak MiB, 1 GB': big };
  });
  printTable('Peak memory by file size', table);
}

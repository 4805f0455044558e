import { type Command, Option } from 'commander';
import { usageFailure } from '../failure.ts';
import { CsvReader } from './csv-reader.ts';
import type { Chunk } from './importer.ts';
import { type KeylessReader, NdjsonReader } from './ndjson.ts';
import type { RecordReader } from './record.ts';
import { openSource } from './source.ts';

export type { KeylessReader };

/** The options of `import` that say how to read its file. */
export interface InputOptions {
  readonly key?: string;
  readonly value?: string;
  readonly format?: 'ndjson' | 'csv';
}

export interface Input {
  /** Undefined for a pipe. */
  readonly totalBytes: number | undefined;
  /** Throws an InputError when the rest of the input cannot be read, possibly after some records. */
  chunks(halted: AbortSignal): AsyncGenerator<Chunk>;
  /** Describes the part of the input that has been read so far. */
  summary(): InputSummary;
}

/** How the input was read, and what was left out of it. */
export interface InputSummary {
  readonly format: 'ndjson' | 'json' | 'csv';
  readonly encoding: string;
  readonly gzip: boolean;
  /** Null for JSON. */
  readonly separator: string | null;
  readonly blankRows: number;
  /** Lines above the header of a table. */
  readonly titleLines: number;
  /** Sentences for the user, without the final period: what was skipped or assumed. Empty for a plain file. */
  readonly notes: readonly string[];
  /** The same, for what may not be what the user wants. */
  readonly warnings: readonly string[];
}

export function addInputOptions(command: Command): void {
  command
    .option('--key <field>', 'field or column that holds the key; for JSON also a pointer such as /a/b')
    .option('--value <field>', 'store this field or column instead of the whole record')
    .addOption(
      new Option('--format <format>', 'format of the input (default: by the name of the file)').choices([
        'ndjson',
        'csv',
      ]),
    );
}

/** Without `options.key`, the input must be JSON, and `keyless` reads each of its records. */
export async function openInput(
  path: string,
  options: InputOptions,
  keyless?: KeylessReader,
): Promise<Input> {
  const format = formatOf(path, options);
  const reader = readerFor(format, options, keyless);
  const source = await openSource(path);
  return {
    totalBytes: source.totalBytes,
    chunks: (halted) => source.chunks(reader, halted),
    summary: () => ({
      format,
      encoding: 'utf-8',
      gzip: false,
      separator: format === 'csv' ? ',' : null,
      blankRows: 0,
      titleLines: 0,
      notes: [],
      warnings: [],
    }),
  };
}

function formatOf(path: string, { key, format }: InputOptions): 'ndjson' | 'csv' {
  if (format !== undefined) return format;
  if (/\.csv$/i.test(path)) return 'csv';
  if (key === undefined || /\.(ndjson|jsonl|json)$/i.test(path)) return 'ndjson';
  throw usageFailure(`the format of ${path} is not clear from its name. Give --format ndjson or csv.`);
}

function readerFor(
  format: 'ndjson' | 'csv',
  { key, value }: InputOptions,
  keyless?: KeylessReader,
): RecordReader {
  if (key !== undefined)
    return format === 'csv' ? new CsvReader({ key, value }) : new NdjsonReader({ key, value });
  if (format === 'csv' || value !== undefined || keyless === undefined)
    throw usageFailure("required option '--key <field>' not specified (see --help)");
  return new NdjsonReader({ key: '', value, keyless });
}

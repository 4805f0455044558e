import { type Command, InvalidArgumentError, Option } from 'commander';
import { wholeNumber } from '../../support/settings.ts';
import type { Chunk } from '../importer.ts';
import { BLANK_RUN_MAX, type InputSummary } from '../report/remarks.ts';

export type { InputSummary };

const FORMATS = ['ndjson', 'json', 'map', 'csv', 'tsv'] as const;
export type Format = (typeof FORMATS)[number];

/** The options of `import` that say how to read its file. */
export interface InputOptions {
  readonly key?: string;
  readonly value?: string;
  readonly format?: Format;
  readonly records?: string;
  readonly encoding?: string;
  readonly separator?: string;
  readonly headerLine?: number;
  readonly columns?: readonly string[];
  readonly header?: boolean;
  readonly trim?: boolean;
  readonly quotes?: boolean;
}

export interface Input {
  /** Undefined for a pipe. */
  readonly totalBytes: number | undefined;
  /** Throws an InputError when the rest of the input cannot be read, possibly after some records. */
  chunks(halted: AbortSignal): AsyncGenerator<Chunk>;
  /** Describes the part of the input that has been read so far. */
  summary(): InputSummary;
}

export function addInputOptions(command: Command): void {
  command
    .option('--key <field>', 'field or column that holds the key; for JSON also a pointer such as /a/b')
    .option('--value <field>', 'store this field or column instead of the whole record')
    .addOption(
      new Option('--format <format>', 'format of the input (default: by its content)').choices(FORMATS),
    )
    .option(
      '--records <field>',
      'JSON: the field or pointer that holds the records (default: by the content)',
    )
    .option(
      '--encoding <name>',
      'such as windows-1252 (default: by the byte order mark, else utf-8)',
      parseEncoding,
    )
    .option(
      '--separator <character>',
      'CSV: a character, or comma, semicolon, tab or pipe (default: by the header)',
      parseSeparator,
    )
    .option(
      '--header-line <n>',
      'CSV: the line that names the columns (default: the first with the key column)',
      wholeNumber(1, BLANK_RUN_MAX),
    )
    .addOption(
      new Option('--columns <names>', 'CSV without a header: name its columns, as in id,name,price')
        .argParser(parseColumns)
        .conflicts('headerLine'),
    )
    .addOption(
      new Option('--no-header', 'CSV without a header: number its columns from 1').conflicts('headerLine'),
    )
    .option('--trim', 'CSV: remove spaces around fields (default: if the header has them)')
    .option('--no-trim', 'CSV: keep spaces around fields')
    .option('--quotes', 'TSV: a field that begins with " always runs to its closing quote')
    .option('--no-quotes', 'CSV: read " as an ordinary character');
}

function parseColumns(text: string): string[] {
  const names = text.split(',').map((name) => name.trim());
  if (names.includes('') || new Set(names).size < names.length)
    throw new InvalidArgumentError('Give each column a name of its own, and separate the names by commas.');
  return names;
}

function parseEncoding(name: string): string {
  try {
    return new TextDecoder(name).encoding;
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new InvalidArgumentError(
      'Give an encoding such as utf-8, utf-16le, windows-1252, macintosh or shift_jis.',
    );
  }
}

const SEPARATOR_NAMES = new Map([
  ['comma', ','],
  ['semicolon', ';'],
  ['pipe', '|'],
  ['tab', '\t'],
  [String.raw`\t`, '\t'],
]);

function parseSeparator(text: string): string {
  const separator = SEPARATOR_NAMES.get(text) ?? text;
  if (separator.length === 1 && Buffer.byteLength(separator) === 1 && !'"\r\n'.includes(separator))
    return separator;
  throw new InvalidArgumentError(
    'Give comma, semicolon, tab, pipe, or one ASCII character other than a quote.',
  );
}

import type { Format } from './input.ts';
import type { AnyRecord, RecordReader } from './record.ts';
import { Head } from './head.ts';
import { isComment, TITLE_ROWS_MAX } from './titles.ts';

export type Kind = 'json' | 'table';

/** An object with a member, or an array of objects or arrays. `[INFO] start` and `[id],[name]` are neither. */
const JSON_START = /^\s*(?:\{\s*(?:"(?:[^"\\]|\\.)*"\s*:|\}|$)|\[\s*(?:[[{\]]|$)|\[\s*["\d-].*\]\s*$)/;
const SEPARATORS = [',', ';', '\t', '|'];

export function kindOfFormat(format: Format): Kind {
  return format === 'csv' || format === 'tsv' ? 'table' : 'json';
}

/** Returns the format that the name of a file suggests. */
export function formatByName(path: string): Format | undefined {
  const name = path.toLowerCase().replace(/\.gz$/, '');
  if (name.endsWith('.csv')) return 'csv';
  if (/\.(tsv|tab)$/.test(name)) return 'tsv';
  return /\.(ndjson|jsonl|json)$/.test(name) ? 'json' : undefined;
}

/** Holds the beginning of the input back until it shows whether it is JSON or a table, and passes all to that reader. */
export class DetectingReader implements RecordReader {
  readonly #head = new Head();
  readonly #key: string | undefined;
  readonly #suggested: Kind | undefined;
  readonly #readerOf: (kind: Kind) => RecordReader;
  #reader: RecordReader | undefined;

  /** `suggested` decides only where the content does not. */
  constructor(key: string | undefined, suggested: Kind | undefined, readerOf: (kind: Kind) => RecordReader) {
    this.#key = key;
    this.#suggested = suggested;
    this.#readerOf = readerOf;
  }

  push(chunk: Buffer): AnyRecord[] {
    if (this.#reader !== undefined) return this.#reader.push(chunk);
    return this.#head.add(chunk) ? this.#begin(this.#head.isFull) : [];
  }

  end(): AnyRecord[] {
    const records = this.#reader === undefined ? this.#begin(true) : [];
    return [...records, ...(this.#reader?.end() ?? [])];
  }

  #begin(complete: boolean): AnyRecord[] {
    const kind = kindOf(this.#head.bytes.toString(), complete, this.#key, this.#suggested);
    if (kind === undefined) return [];
    this.#reader = this.#readerOf(kind);
    return this.#reader.push(this.#head.take());
  }
}

/** The first line that begins JSON or names the key column decides. Undefined if more of the input is needed. */
function kindOf(
  head: string,
  complete: boolean,
  key: string | undefined,
  suggested: Kind | undefined,
): Kind | undefined {
  if (/^\s*\[\s*\{\s*"/.test(head)) return 'json';
  const all = head.split(/[\r\n]+/);
  if (!complete) all.pop();
  const withText = all.filter((line) => line.trim() !== '');
  const lines = withText.slice(0, TITLE_ROWS_MAX + 1);
  const isAll = complete || withText.length > lines.length;
  let likely: Kind | undefined;
  for (const [i, line] of lines.entries()) {
    const next = lines[i + 1];
    const isWhole = /[\]}]$/.test(line.trimEnd());
    const isHeader = key !== undefined && namesColumn(line, key);
    if (JSON_START.test(line) && (isWhole || !isHeader || suggested !== 'table')) {
      // Some programs write their settings above a table, as a line of JSON.
      if (!isWhole || key === undefined || suggested === 'json') return 'json';
      if (suggested === undefined && next !== undefined && !namesColumn(next, key)) return 'json';
      likely = 'json';
    } else if (isHeader) {
      if (isComment(line)) likely = suggested === 'table' ? 'table' : (likely ?? 'table');
      else if (suggested === 'json' && next === undefined && !isAll) return undefined;
      else if (suggested !== 'json' || !JSON_START.test(next ?? '')) return 'table';
    }
  }
  if (!isAll) return undefined;
  if (likely !== undefined) return likely;
  if (suggested === 'table') return 'table';
  // Either reader will refuse the input. This picks the one whose message fits.
  if (lines.length === 0 || lines.some((line) => /^\s*[[{]/.test(line))) return 'json';
  const isSeparated = SEPARATORS.some((separator) => lines.every((line) => line.includes(separator)));
  return isSeparated || (suggested === undefined && key !== undefined) ? 'table' : 'json';
}

function namesColumn(line: string, key: string): boolean {
  if (/^"?sep=./i.test(line)) return true;
  const name = key.trim().toLowerCase();
  return SEPARATORS.some((separator) =>
    line
      .toLowerCase()
      .split(separator)
      .some((field) => field.trim().replace(/^"(.*)"$/, '$1') === name),
  );
}

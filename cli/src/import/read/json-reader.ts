import { isUtf8 } from 'node:buffer';
import { isIndex } from '../fields.ts';
import { JsonFields } from './json-record.ts';
import { JsonSplitter, isJsonSpace } from './json-splitter.ts';
import { type AnyRecord, RECORD_BYTES_MAX, type RecordReader } from './record.ts';
import type { Remarks } from '../report/remarks.ts';
import { type Piece, Splitter } from './splitter.ts';

/** Reads JSON records that contain their own key and value, so that no `--key` is needed. */
export interface KeylessReader {
  /** The longest record that it accepts. */
  readonly recordBytesMax: number;
  /**
   * `json` is valid UTF-8, but not checked to be JSON. The result is undefined for a line that is no record, which
   * then takes no number. An InputError ends the import.
   */
  read(json: Buffer, position: { readonly number: number; readonly line: number }): AnyRecord | undefined;
}

export interface JsonOptions {
  readonly records: JsonFields | KeylessReader;
  /** Never treat the input as NDJSON, however it begins. */
  readonly array?: boolean;
  readonly recordBytesMax?: number;
}

/** An array of objects or arrays, or an indented object. A line such as `[INFO] ...` is malformed NDJSON instead. */
const NOT_LINES = /^\s*(?:\[\s*(?:[[{\]]|$)|\{ *[\r\n]+[ \t]+")/;
const UNDECIDED = /^\s*(?:[[{]\s*)?$/;

/** Reads NDJSON, a JSON array, or consecutive indented objects. The beginning of the input decides which. */
export class JsonReader implements RecordReader {
  readonly #options: JsonOptions;
  readonly #remarks: Remarks;
  readonly #bytesMax: number;
  #head = Buffer.alloc(0);
  #splitter: Splitter | JsonSplitter | undefined;
  #number = 0;

  constructor(options: JsonOptions, remarks: Remarks) {
    const { records, recordBytesMax } = options;
    this.#options = options;
    this.#remarks = remarks;
    this.#bytesMax =
      recordBytesMax ?? (records instanceof JsonFields ? RECORD_BYTES_MAX : records.recordBytesMax);
  }

  push(chunk: Buffer): AnyRecord[] {
    if (this.#splitter !== undefined) return this.#read(this.#splitter.push(chunk));
    this.#head = Buffer.concat([this.#head, chunk]);
    return this.#begin(this.#head.length > this.#bytesMax);
  }

  end(): AnyRecord[] {
    const records = this.#splitter === undefined ? this.#begin(true) : [];
    return [...records, ...this.#read(this.#splitter?.end() ?? [])];
  }

  #begin(complete: boolean): AnyRecord[] {
    const head = this.#head;
    const format = this.#formatOf(head, complete);
    if (format === undefined) return [];
    this.#head = Buffer.alloc(0);
    this.#remarks.format = format;
    this.#splitter =
      format === 'json' ? new JsonSplitter(this.#bytesMax) : new Splitter({ bytesMax: this.#bytesMax });
    return this.push(head);
  }

  /** Undefined if more of the input is needed. */
  #formatOf(head: Buffer, complete: boolean): 'json' | 'ndjson' | undefined {
    const { records, array } = this.#options;
    if (array === true) return 'json';
    const text = head.toString();
    if (!complete && UNDECIDED.test(text)) return undefined;
    if (!NOT_LINES.test(text)) return 'ndjson';
    if (!(records instanceof JsonFields && isIndex(records.keyPath[0] ?? ''))) return 'json';
    // With a key such as /0/id, an array on the first line may itself be a record.
    const [first = '', second] = text.trimStart().split(/[\r\n]/, 2);
    if (second === undefined && !complete) return undefined;
    return typeof records.make(Buffer.from(first)) === 'string' ? 'json' : 'ndjson';
  }

  #read(pieces: readonly Piece[]): AnyRecord[] {
    const records: AnyRecord[] = [];
    for (const piece of pieces) {
      if (!piece.tooLong && piece.bytes.every(isJsonSpace)) {
        this.#remarks.blankRows++;
        continue;
      }
      const record = this.#recordOf(piece, this.#number + 1);
      if (record === undefined) continue;
      this.#number++;
      records.push(record);
    }
    return records;
  }

  #recordOf({ line, lastLine, bytes: source, tooLong }: Piece, number: number): AnyRecord | undefined {
    const { records } = this.#options;
    const malformed = (why: string): AnyRecord => {
      const reason = lastLine > line ? `${why} (the record runs to line ${lastLine})` : why;
      return { kind: 'malformed', number, line, reason, source };
    };
    if (tooLong) return malformed(`longer than ${this.#bytesMax} bytes`);
    if (!isUtf8(source)) return malformed('not valid UTF-8');
    if (!(records instanceof JsonFields)) return records.read(source, { number, line });
    const made = records.make(source);
    return typeof made === 'string' ? malformed(made) : { kind: 'record', number, line, source, ...made };
  }
}

import { isUtf8 } from 'node:buffer';
import { type FieldPath, formatFieldPath, isIndex, isJsonSpace } from '../fields.ts';
import { Head } from './head.ts';
import { JsonEnvelope } from './json-envelope.ts';
import { findRecords } from './json-layout.ts';
import type { JsonFields } from './json-record.ts';
import { JsonSplitter } from './json-splitter.ts';
import { type AnyRecord, RECORD_BYTES_MAX, type RecordReader, missingKey } from './record.ts';
import type { Remarks } from '../report/remarks.ts';
import { type Piece, Splitter } from './splitter.ts';
import { isJsonComment, titlesAboveJson } from './titles.ts';

/** Reads JSON records that contain their own key and value, so that no `--key` is needed. */
export interface KeylessReader {
  /** The longest record that it accepts. */
  readonly recordBytesMax: number;
  /** The key of a malformed record, if it has one. */
  keyOf(source: Buffer): string | undefined;
  /**
   * `json` is valid UTF-8, but not checked to be JSON. The result is undefined for a line that is no record, which
   * then takes no number. An InputError ends the import.
   */
  read(json: Buffer, position: { readonly number: number; readonly line: number }): AnyRecord | undefined;
}

export interface JsonOptions {
  readonly fields: JsonFields;
  /** Reads the records if `fields` names no key, unless they are the members of an object. */
  readonly keyless?: KeylessReader | undefined;
  /** What `--format` says. With `ndjson` an object is always a record, and with `json` the input is never read by lines. */
  readonly format?: 'ndjson' | 'json' | undefined;
  /** Where the records are in each top-level object. The empty path means its members. */
  readonly path?: FieldPath | undefined;
  readonly recordBytesMax?: number;
}

/** An array of objects or arrays, or an indented object. A line such as `[INFO] ...` is malformed NDJSON instead. */
const NOT_LINES = /^\s*(?:\[\s*(?:[[{\]]|#|\/\/|$)|\{ *[\r\n]+[ \t]*")/;
const UNDECIDED = /^\s*(?:[[{]\s*|\[\s*\/)?$/;

/** Reads NDJSON, a JSON array, consecutive objects, or the records inside one object. The beginning of the input decides which. */
export class JsonReader implements RecordReader {
  readonly #options: JsonOptions;
  readonly #remarks: Remarks;
  readonly #head = new Head();
  #bytesMax = RECORD_BYTES_MAX;
  #splitter: Splitter | JsonSplitter | undefined;
  #envelope: JsonEnvelope | undefined;
  /** Added to the reason of a malformed record. */
  #advice = '';
  #number = 0;

  constructor(options: JsonOptions, remarks: Remarks) {
    this.#options = options;
    this.#remarks = remarks;
  }

  push(chunk: Buffer): AnyRecord[] {
    if (this.#splitter !== undefined) return this.#read(this.#splitter.push(chunk));
    return this.#head.add(chunk) ? this.#begin(this.#head.isFull ? 'full' : 'more') : [];
  }

  end(): AnyRecord[] {
    const records = this.#splitter === undefined ? this.#begin('none') : [];
    const last = this.#read(this.#splitter?.end() ?? []);
    const leftOut = [...(this.#envelope?.leftOut ?? [])].map((name) => `"${name}"`);
    if (leftOut.length > 0)
      this.#remarks.notes.push(`Left out what is beside the records: ${leftOut.join(', ')}`);
    const inner = this.#options.fields.recordsInFirst;
    if (this.#number === 1 && this.#envelope === undefined && inner !== undefined)
      this.#remarks.warnings.push(
        `took the whole input as one record; if the records are in "${inner}", give --records "${inner}"`,
      );
    return [...records, ...last];
  }

  #begin(rest: 'none' | 'more' | 'full'): AnyRecord[] {
    const { fields, keyless, format, recordBytesMax } = this.#options;
    const remarks = this.#remarks;
    const head = this.#head.bytes;
    // Text above an export may be the error that cut it short.
    const titles = titlesAboveJson(head, rest !== 'more', fields.keyPath !== undefined);
    if (titles === undefined) return [];
    const text = head.toString('utf8', titles.bytes);
    if (rest === 'more' && UNDECIDED.test(text)) return [];
    const keyOf = fields.keyPath === undefined ? undefined : (record: unknown) => fields.keyIn(record);
    const mayHoldRecords = format !== 'ndjson' && /^\s*\{/.test(text);
    const path = this.#options.path ?? (mayHoldRecords ? findRecords({ head: text, rest, keyOf }) : 'itself');
    if (path === undefined) return [];
    const isLines = typeof path === 'string' && format !== 'json' && this.#isLines(text, rest !== 'more');
    if (isLines === undefined) return [];

    remarks.format = isLines ? 'ndjson' : 'json';
    remarks.titleLines = titles.withText;
    const firstLine = titles.lines + 1;
    if (titles.withText > 0) remarks.noteTitles(`the JSON on line ${firstLine}`);
    if (path === 'keyless') this.#advice = KEYLESS_ADVICE;
    if (typeof path !== 'string') {
      this.#envelope = new JsonEnvelope(path, { isOnlyOne: this.#options.path === undefined });
      if (this.#options.path === undefined) remarks.notes.push(noteOf(path, keyOf !== undefined));
    } else if (keyOf === undefined && keyless !== undefined) this.#bytesMax = keyless.recordBytesMax;
    this.#bytesMax = recordBytesMax ?? this.#bytesMax;
    const options = { bytesMax: this.#bytesMax, firstLine };
    this.#splitter = isLines
      ? new Splitter(options)
      : new JsonSplitter({ ...options, envelope: this.#envelope });
    return this.push(this.#head.take().subarray(titles.bytes));
  }

  /** Undefined if more of the input is needed. */
  #isLines(text: string, complete: boolean): boolean | undefined {
    const { fields } = this.#options;
    if (!NOT_LINES.test(text)) return true;
    if (!isIndex(fields.keyPath?.[0] ?? '')) return false;
    // With a key such as /0/id, an array on the first line may itself be a record.
    const [first = '', second] = text.trimStart().split(/[\r\n]/, 2);
    if (second === undefined && !complete) return undefined;
    return typeof fields.make(Buffer.from(first)) !== 'string';
  }

  #read(pieces: Iterable<Piece>): AnyRecord[] {
    const records: AnyRecord[] = [];
    for (const piece of pieces) {
      if (!piece.tooLong && piece.bytes.every(isJsonSpace)) {
        this.#remarks.noteBlankRow(piece.line);
        continue;
      }
      if (isJsonComment(piece.bytes)) {
        this.#remarks.comments++;
        continue;
      }
      const record = this.#recordOf(piece, this.#number + 1);
      if (record === undefined) continue;
      this.#number++;
      records.push(record);
    }
    return records;
  }

  #recordOf({ line, lastLine, bytes, tooLong, isMember }: Piece, number: number): AnyRecord | undefined {
    const { fields, keyless } = this.#options;
    const source = isMember === true ? Buffer.concat([Buffer.from('{'), bytes, Buffer.from('}')]) : bytes;
    const isKeyless = isMember !== true && fields.keyPath === undefined;
    const malformed = (why: string): AnyRecord => {
      const reason = lastLine > line ? `${why} (the record runs to line ${lastLine})` : why;
      const key = isKeyless ? keyless?.keyOf(source) : fields.keyOf(source, isMember === true);
      return { kind: 'malformed', number, line, key, reason: reason + this.#advice, source };
    };
    if (tooLong) {
      const mayWrap =
        this.#envelope === undefined && /^\{[^[]*\[\s*\{/.test(bytes.toString('latin1', 0, 4096));
      return malformed(`longer than ${this.#bytesMax} bytes${mayWrap ? TOO_LONG_ADVICE : ''}`);
    }
    if (!isUtf8(source)) return malformed('not valid UTF-8');
    if (isKeyless) {
      if (keyless === undefined || fields.hasValue) throw missingKey();
      return keyless.read(source, { number, line });
    }
    const made = isMember === true ? fields.makeMember(source) : fields.make(source);
    return typeof made === 'string' ? malformed(made) : { kind: 'record', number, line, source, ...made };
  }
}

const KEYLESS_ADVICE =
  '; to store each field of this object under its name, leave out --key. From pandas, write the file with orient="records"';
const TOO_LONG_ADVICE = '; if one of its fields holds the records, name that field with --records';

function noteOf(path: FieldPath, hasKey: boolean): string {
  if (path.length > 0) return `Took the records from "${formatFieldPath(path)}"`;
  return `Took each field of the JSON object as ${hasKey ? 'a record' : 'a key and its value'}`;
}

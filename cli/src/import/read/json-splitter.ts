import { isJsonSpace } from '../fields.ts';
import { type JsonEnvelope, cutOff } from './json-envelope.ts';
import { RecordBytes } from './record-bytes.ts';
import { InputError } from './record.ts';
import type { Piece } from './splitter.ts';
import { mayBeginComment } from './titles.ts';

const LF = 0x0a;
const CR = 0x0d;
const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

export interface JsonSplitterOptions {
  readonly bytesMax: number;
  readonly firstLine: number;
  /** With it, the records are the elements or members of the array or object that it finds. */
  readonly envelope: JsonEnvelope | undefined;
}

/**
 * Cuts JSON in any layout into records: the elements of each top-level array, and each top-level object. It follows
 * only strings and brackets; JSON.parse checks each record later. A comment between records is a piece too.
 *
 * A record that lacks a quote or a bracket would swallow the rest of the file. It ends instead at a `{` that begins a
 * line, is indented no deeper than the record, and cannot belong to it. Valid JSON has no such place.
 */
export class JsonSplitter {
  readonly #record: RecordBytes;
  /** The open brackets of the record. Deeper ones are only counted. */
  readonly #brackets = new Uint8Array(256);
  #depth = 0;
  readonly #envelope: JsonEnvelope | undefined;
  /** The byte that closes the array or object of the records. Undefined outside it. */
  #closer: number | undefined;
  #inComment = false;
  #hasColon = false;
  #inString = false;
  #escaped = false;
  /** A line ended inside a string of this record. */
  #broken = false;
  /** The last byte outside strings that was not white space. */
  #previous = 0;
  #afterCr = false;
  #line: number;
  #indent = 0;
  #atLineStart = true;
  /** Where the current record began. Undefined between records. */
  #began: { readonly line: number; readonly indent: number } | undefined;
  #lastLine = 1;

  constructor({ bytesMax, firstLine, envelope }: JsonSplitterOptions) {
    this.#line = firstLine;
    this.#envelope = envelope;
    this.#record = new RecordBytes(bytesMax);
  }

  push(bytes: Buffer): Piece[] {
    const pieces: Piece[] = [];
    let start = 0;
    const finish = (end: number): void => {
      if (this.#began === undefined) return;
      this.#record.add(bytes.subarray(start, end));
      pieces.push(this.#finish(this.#began.line));
    };
    for (let i = 0; i < bytes.length; i++) {
      const byte = bytes[i] ?? 0;
      const afterCr = this.#afterCr;
      this.#afterCr = byte === CR;
      if (byte === LF || byte === CR) {
        if (byte === CR || !afterCr) this.#newLine();
        if (this.#inComment || (this.#closer === undefined && this.#depth === 0)) finish(i);
      } else if (this.#inComment) {
        continue;
      } else if (this.#envelope?.inString === true) {
        this.#envelope.opensRecords(byte, this.#line);
      } else if (this.#inString) {
        this.#inString = this.#escaped || byte !== QUOTE;
        this.#escaped = !this.#escaped && byte === BACKSLASH;
      } else if (isJsonSpace(byte)) {
        if (this.#atLineStart) this.#indent++;
      } else {
        const mayBeComment = this.#depth === 0 && mayBeginComment(byte);
        if (mayBeComment && this.#atLineStart) finish(i);
        else if (byte === OPEN_OBJECT && this.#atLineStart && this.#cannotContinue()) finish(i);
        this.#atLineStart = false;
        this.#inComment = mayBeComment && this.#began === undefined;
        if (!this.#inComment && this.#isBetweenRecords(byte)) {
          finish(i);
          this.#passBetweenRecords(byte);
          continue;
        }
        if (this.#began === undefined) {
          this.#began = { line: this.#line, indent: this.#indent };
          start = i;
        }
        this.#follow(byte);
        if (byte === CLOSE_OBJECT && this.#depth === 0 && this.#closer === undefined) finish(i + 1);
      }
    }
    if (this.#began !== undefined) this.#record.add(bytes.subarray(start));
    return pieces;
  }

  end(): Piece[] {
    if (this.#closer !== undefined) {
      const where =
        this.#began === undefined
          ? `at line ${this.#line}`
          : `in the record that begins on line ${this.#began.line}`;
      throw cutOff(this.#closer === CLOSE_ARRAY ? 'array' : 'object', where);
    }
    this.#envelope?.end(this.#line);
    return this.#began === undefined ? [] : [this.#finish(this.#began.line)];
  }

  #newLine(): void {
    this.#broken ||= this.#inString;
    this.#inString = false;
    this.#escaped = false;
    this.#line++;
    this.#indent = 0;
    this.#atLineStart = true;
  }

  #isBetweenRecords(byte: number): boolean {
    if (this.#depth > 0) return false;
    if (this.#closer !== undefined) return byte === COMMA || byte === this.#closer;
    if (this.#envelope !== undefined) return true;
    return this.#began === undefined && (byte === COMMA || byte === OPEN_ARRAY);
  }

  #passBetweenRecords(byte: number): void {
    if (this.#closer !== undefined) {
      if (byte === this.#closer) this.#closer = undefined;
    } else if (this.#envelope?.opensRecords(byte, this.#line) ?? byte === OPEN_ARRAY) {
      this.#closer = byte === OPEN_ARRAY ? CLOSE_ARRAY : CLOSE_OBJECT;
    }
  }

  #cannotContinue(): boolean {
    if (this.#began === undefined || this.#indent > this.#began.indent || this.#closer === CLOSE_OBJECT)
      return false;
    if (this.#broken || this.#depth === 0) return true;
    return this.#brackets[this.#depth - 1] === OPEN_OBJECT && this.#previous !== COLON;
  }

  #follow(byte: number): void {
    if (byte === COLON && this.#depth === 0 && this.#closer === CLOSE_OBJECT) {
      // From here on, the fields of a value could be taken for keys.
      if (this.#hasColon)
        throw new InputError(
          `its JSON object lacks a comma, a quote or a bracket before line ${this.#line} ends`,
        );
      this.#hasColon = true;
    }
    if (byte === QUOTE) this.#inString = true;
    else if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) this.#brackets[this.#depth++] = byte;
    else if ((byte === CLOSE_OBJECT || byte === CLOSE_ARRAY) && this.#depth > 0) this.#depth--;
    this.#previous = byte;
    this.#lastLine = this.#line;
  }

  #finish(line: number): Piece {
    const { bytes, tooLong } = this.#record.take();
    let end = bytes.length;
    while (isJsonSpace(bytes[end - 1])) end--;
    this.#began = undefined;
    this.#depth = 0;
    this.#broken = false;
    this.#inComment = false;
    this.#hasColon = false;
    const isMember = this.#closer === CLOSE_OBJECT;
    return { line, lastLine: this.#lastLine, bytes: bytes.subarray(0, end), tooLong, isMember };
  }
}

import { RecordBytes } from './record-bytes.ts';

/** The bytes of one record. */
export interface Piece {
  /** The number of the record's first line, from 1. */
  readonly line: number;
  readonly lastLine: number;
  readonly bytes: Buffer;
  /** The record is longer than `bytesMax`; `bytes` is its beginning. */
  readonly tooLong: boolean;
  /** What is wrong with the quotes of a CSV record. */
  readonly fault?: string | undefined;
}

export interface Dialect {
  /** One ASCII character. */
  readonly separator: string;
  readonly quotes: boolean;
  /** Spaces around a field are no part of it. */
  readonly trim: boolean;
}

export interface SplitterOptions {
  readonly dialect?: Dialect;
  readonly bytesMax: number;
  readonly firstLine?: number;
}

type State = 'fieldStart' | 'plain' | 'quoted' | 'quoteInQuoted' | 'closed' | 'closedCr';

const LF = 0x0a;
const CR = 0x0d;
const QUOTE = 0x22;
const SPACE = 0x20;
const TAB = 0x09;

/**
 * Cuts a stream of bytes into records, wherever the chunks of the stream happen to end. A record ends at LF or CRLF.
 * It ends at a lone CR only if the first record does: in other files a lone CR is data. With a dialect that has
 * quotes, a line end inside quotes belongs to the record (RFC 4180).
 *
 * Parsers run behind it, on whole records, so that a malformed or endless record cannot take others with it.
 */
export class Splitter {
  readonly #dialect: Dialect | undefined;
  readonly #record: RecordBytes;
  #state: State = 'fieldStart';
  #loneCr: 'unknown' | 'ends' | 'data' = 'unknown';
  /** The previous byte was a CR that counted as a line end. */
  #afterCr = false;
  #field = 1;
  #fault: string | undefined;
  /** Where the record being read began, and the line that is being read. */
  #firstLine: number;
  #line: number;

  constructor({ dialect, bytesMax, firstLine = 1 }: SplitterOptions) {
    this.#dialect = dialect?.quotes === true ? dialect : undefined;
    this.#record = new RecordBytes(bytesMax);
    this.#firstLine = firstLine;
    this.#line = firstLine;
  }

  push(bytes: Buffer): Piece[] {
    const pieces: Piece[] = [];
    const dialect = this.#dialect;
    const separator = dialect?.separator.charCodeAt(0);
    let start = 0;
    for (let i = 0; i < bytes.length; i++) {
      if (dialect === undefined && this.#loneCr === 'data') {
        i = bytes.indexOf(LF, i);
        if (i === -1) break;
      }
      const byte = bytes[i];
      const quoted = this.#state === 'quoted';
      if (this.#afterCr) {
        this.#afterCr = false;
        if (this.#loneCr === 'unknown' && !quoted) this.#loneCr = byte === LF ? 'data' : 'ends';
        if (byte === LF) {
          if (!quoted) start = i + 1;
          continue;
        }
      }
      if (byte === LF || (byte === CR && this.#loneCr !== 'data')) {
        this.#afterCr = byte === CR;
        if (quoted) {
          this.#line++;
          continue;
        }
        if (byte === LF && this.#loneCr === 'unknown') this.#loneCr = 'data';
        this.#record.add(bytes.subarray(start, i));
        pieces.push(this.#finish());
        start = i + 1;
      } else if (quoted) {
        if (byte === QUOTE) this.#state = 'quoteInQuoted';
      } else if (byte === separator) {
        if (this.#state === 'closedCr') this.#textAfterQuote();
        this.#state = 'fieldStart';
        this.#field++;
      } else if (dialect !== undefined && this.#state !== 'plain') {
        this.#state = this.#stateAfter(byte, dialect.trim);
      }
    }
    this.#record.add(bytes.subarray(start));
    return pieces;
  }

  /** Returns the last record if the input ends without a line end. */
  end(): Piece[] {
    if (this.#state === 'quoted') this.#fault ??= `field ${this.#field} has no closing quote`;
    return this.#record.isEmpty ? [] : [this.#finish()];
  }

  /** A quote inside a field without quotes is data. Text after a closing quote is an error: its meaning is unknown. */
  #stateAfter(byte: number | undefined, trim: boolean): State {
    const state = this.#state;
    if (state === 'closedCr') return this.#textAfterQuote();
    if (byte === QUOTE && state !== 'closed') return 'quoted';
    if (trim && (byte === SPACE || byte === TAB)) return state === 'fieldStart' ? state : 'closed';
    if (state === 'fieldStart') return 'plain';
    return byte === CR ? 'closedCr' : this.#textAfterQuote();
  }

  #textAfterQuote(): State {
    this.#fault ??= `field ${this.#field} goes on after its closing quote`;
    return 'plain';
  }

  #finish(): Piece {
    const { bytes: all, tooLong } = this.#record.take();
    const withCr = this.#state !== 'quoted' && !tooLong && all.at(-1) === CR;
    const piece = {
      line: this.#firstLine,
      lastLine: this.#line,
      bytes: withCr ? all.subarray(0, -1) : all,
      tooLong,
      fault: this.#fault,
    };
    this.#firstLine = ++this.#line;
    this.#state = 'fieldStart';
    this.#field = 1;
    this.#fault = undefined;
    return piece;
  }
}

import { RecordBytes } from './record-bytes.ts';
import { ROWS_IN_QUOTES, type StrayQuotes } from './stray-quotes.ts';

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
  /** The record is one line, whose fault goes away if its quotes are taken as text. */
  readonly mayBePlain?: boolean;
  /** The bytes are a name and a value in a JSON object. */
  readonly isMember?: boolean;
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
  /** With it, a record after the first whose quote proves to be stray ends with its first line. */
  readonly strayQuotes?: StrayQuotes | undefined;
}

type State = 'fieldStart' | 'plain' | 'quoted' | 'quoteInQuoted' | 'closed' | 'closedCr';

const SLICE_BYTES = 16 * 1024;
const LF = 0x0a;
const CR = 0x0d;
const QUOTE = 0x22;
const SPACE = 0x20;
const TAB = 0x09;

/** Splits only as much of the beginning of an input as the caller takes. `complete` says that the input ends there. */
export function* piecesOfHead(head: Buffer, complete: boolean, options: SplitterOptions): Generator<Piece> {
  const splitter = new Splitter(options);
  yield* splitter.push(head);
  if (complete) yield* splitter.end();
}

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
  readonly #bytesMax: number;
  readonly #strayQuotes: StrayQuotes | undefined;
  #isFirst = true;
  /** The record is being read again, and ends with its first line. */
  #stray: { readonly mayBePlain: boolean } | undefined;
  #state: State = 'fieldStart';
  #loneCr: 'unknown' | 'ends' | 'data' = 'unknown';
  /** The previous byte was a CR that counted as a line end. */
  #afterCr = false;
  #field = 1;
  #fault: string | undefined;
  /** Where the record being read began, and the line that is being read. */
  #firstLine: number;
  #line: number;

  constructor({ dialect, bytesMax, firstLine = 1, strayQuotes }: SplitterOptions) {
    this.#bytesMax = bytesMax;
    this.#strayQuotes = strayQuotes;
    this.#dialect = dialect?.quotes === true ? dialect : undefined;
    this.#record = new RecordBytes(bytesMax);
    this.#firstLine = firstLine;
    this.#line = firstLine;
  }

  /** Splits as the caller takes the records, because an object for each of millions of short lines would fill the heap. */
  *push(bytes: Buffer): Generator<Piece> {
    const unread = [bytes];
    for (let next = unread.pop(); next !== undefined; next = unread.pop()) {
      if (next.length > SLICE_BYTES) unread.push(next.subarray(SLICE_BYTES));
      const pieces: Piece[] = [];
      unread.push(...this.#scan(next.subarray(0, SLICE_BYTES), pieces));
      yield* pieces;
    }
  }

  /** Adds to `pieces`. If it meets a stray quote, it returns the bytes after the record and the record, to be read again. */
  #scan(bytes: Buffer, pieces: Piece[]): Buffer[] {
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
        const tail = bytes.subarray(start, i);
        const again = this.#rewind(tail, quoted ? 'line' : 'record');
        if (again !== undefined) return [bytes.subarray(i), again];
        this.#afterCr = byte === CR;
        if (quoted && this.#stray === undefined) {
          this.#line++;
          continue;
        }
        if (byte === LF && this.#loneCr === 'unknown') this.#loneCr = 'data';
        if (quoted) this.#leaveUnclosed();
        this.#record.add(tail);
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
    const again = this.#rewind(bytes.subarray(start), 'chunk');
    if (again !== undefined) return [again];
    this.#record.add(bytes.subarray(start));
    return [];
  }

  /** Yields the last record if the input ends without a line end. */
  *end(): Generator<Piece> {
    for (;;) {
      const isCut = this.#state === 'quoted';
      if (isCut) this.#leaveUnclosed();
      const again = this.#rewind(Buffer.alloc(0), 'record');
      if (again !== undefined) {
        yield* this.push(again);
        continue;
      }
      // An open quote in the last field is also what a file that was cut off ends with.
      if (isCut && this.#field === this.#strayQuotes?.width) this.#stray = { mayBePlain: false };
      if (!this.#record.isEmpty) yield this.#finish();
      return;
    }
  }

  #leaveUnclosed(): void {
    this.#fault ??= `field ${this.#field} has no closing quote`;
    this.#state = 'plain';
  }

  /**
   * Judges a record that spans lines, of which `tail` is not yet added, at the end of a line, a chunk or the record. If its
   * quote is stray, this returns its bytes and goes back to its beginning.
   */
  #rewind(tail: Buffer, at: 'line' | 'chunk' | 'record'): Buffer | undefined {
    const strays = this.#strayQuotes;
    if (strays === undefined || this.#isFirst || this.#line === this.#firstLine) return undefined;
    // Giving up at the first such line keeps a file full of stray quotes from being read once for each.
    const isBroken = at !== 'chunk' && (this.#fault !== undefined || this.#field > strays.width);
    const overflows = this.#record.overflowsWith(tail);
    if (!isBroken && !overflows && at !== 'record') return undefined;
    const record = this.#record.with(tail);
    if (record === undefined) return undefined;
    const second = strays.secondLine(record.subarray(0, this.#bytesMax), overflows);
    // A field that is merely too long fails as one record.
    if (overflows && second === 'text') return undefined;
    if (!isBroken && !overflows) {
      const verdict = strays.judge(record, this.#field);
      if (verdict === 'doubt') this.#fault = ROWS_IN_QUOTES;
      if (verdict !== 'rows') return undefined;
    }
    this.#record.take();
    this.#restart(this.#firstLine);
    this.#afterCr = false;
    this.#stray = { mayBePlain: second === 'row' || (second === 'none' && !overflows) };
    return record;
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
    const withCr = !tooLong && all.at(-1) === CR;
    const piece = {
      line: this.#firstLine,
      lastLine: this.#line,
      bytes: withCr ? all.subarray(0, -1) : all,
      tooLong,
      fault: this.#fault,
      mayBePlain:
        this.#strayQuotes !== undefined &&
        this.#fault !== undefined &&
        (this.#stray?.mayBePlain ?? this.#line === this.#firstLine),
    };
    this.#isFirst = false;
    this.#restart(this.#line + 1);
    return piece;
  }

  #restart(line: number): void {
    this.#firstLine = line;
    this.#line = line;
    this.#state = 'fieldStart';
    this.#field = 1;
    this.#fault = undefined;
    this.#stray = undefined;
  }
}

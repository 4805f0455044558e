import { isAscii, isUtf8 } from 'node:buffer';

/** More runs would not change the verdict, and would cost time. */
const RUNS_MAX = 10_000;

/** Counts the runs of non-ASCII bytes that are valid UTF-8 and those that are not. Other encodings rarely make valid ones. */
export class Utf8Evidence {
  valid = 0;
  invalid = 0;
  firstValidLine: number | undefined;
  firstInvalidLine: number | undefined;
  /** The beginning of a character that the next chunk may complete. */
  #rest: Buffer = Buffer.alloc(0);
  #lineFeeds = 0;
  /**
   * The carriage returns before the first line feed. They number the lines of a file that has no line feeds.
   */
  #returns = 0;

  push(chunk: Buffer): void {
    if (this.valid + this.invalid >= RUNS_MAX) return;
    const all = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    const end = wholeCharactersEnd(all);
    this.#rest = all.subarray(end);
    const bytes = all.subarray(0, end);
    let counted = 0;
    if (!isAscii(bytes)) {
      for (const { 0: run, index } of bytes.toString('latin1').matchAll(/[\u0080-\u00FF]+/g)) {
        this.#countLines(bytes.subarray(counted, index));
        counted = index;
        this.#count(isUtf8(bytes.subarray(index, index + run.length)));
      }
    }
    this.#countLines(bytes.subarray(counted));
  }

  end(): void {
    if (this.#rest.length > 0) this.#count(false);
  }

  #count(valid: boolean): void {
    const line = 1 + (this.#lineFeeds > 0 ? this.#lineFeeds : this.#returns);
    if (valid) {
      this.valid++;
      this.firstValidLine ??= line;
    } else {
      this.invalid++;
      this.firstInvalidLine ??= line;
    }
  }

  #countLines(bytes: Buffer): void {
    this.#lineFeeds += occurrences(bytes, 0x0a);
    if (this.#lineFeeds === 0) this.#returns += occurrences(bytes, 0x0d);
  }
}

function occurrences(bytes: Buffer, byte: number): number {
  let count = 0;
  for (let at = bytes.indexOf(byte); at !== -1; at = bytes.indexOf(byte, at + 1)) count++;
  return count;
}

function wholeCharactersEnd(bytes: Buffer): number {
  for (let back = 1; back <= 3; back++) {
    const byte = bytes[bytes.length - back] ?? 0;
    if (byte < 0x80) break;
    const length = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : byte >= 0xc0 ? 2 : 0;
    if (length > back) return bytes.length - back;
    if (length > 0) break;
  }
  return bytes.length;
}

import { formatCount } from '../../output/human.ts';
import { InputError, RECORD_BYTES_MAX } from './record.ts';

const SHORT_BYTES = 64 * 1024;
/** How many lines a reader searches for the beginning of the data. */
export const HEAD_LINES_MAX = 10_000;

export function noDataInHead(advice = 'Remove them'): InputError {
  return new InputError(
    `it begins with ${formatCount(HEAD_LINES_MAX)} lines that are blank, titles or comments. ${advice}`,
  );
}

/** The beginning of the input, which a reader holds back until it knows how to read the rest. */
export class Head {
  #parts: Buffer[] = [];
  #length = 0;
  #searchedBytes = 0;

  get bytes(): Buffer {
    return Buffer.concat(this.#parts, this.#length);
  }

  /** The reader must now decide with what it has. */
  get isFull(): boolean {
    return this.#length > RECORD_BYTES_MAX;
  }

  /** Returns whether to search the head again. Each search starts over, so a long head is searched only when it has doubled. */
  add(chunk: Buffer): boolean {
    this.#parts.push(chunk);
    this.#length += chunk.length;
    if (this.#length > SHORT_BYTES && this.#length < 2 * this.#searchedBytes && !this.isFull) return false;
    this.#searchedBytes = this.#length;
    return true;
  }

  take(): Buffer {
    const { bytes } = this;
    this.#parts = [];
    this.#length = 0;
    return bytes;
  }
}

import { compareBytes, latin1 } from '../../codec/bytes.ts';
import { keyAfter, prefixEnd } from './listing.ts';

/** What a listing covers. The bounds are `from` inclusive and `end` exclusive, in both directions. */
export interface ListRange {
  readonly from: Uint8Array;
  readonly end: Uint8Array;
  readonly reverse?: boolean;
  /** A full key that contains it after its first `prefixBytes` is in a folder. Empty for a listing without folders. */
  readonly delimiter?: Uint8Array;
  readonly prefixBytes?: number;
}

/**
 * The order in which a listing meets keys, so that one piece of code can serve both directions.
 *
 * A position is a byte string that cuts the keys in two: those below it, and the others. A forward listing has
 * passed the former, and a reverse listing the latter.
 */
export class ListOrder {
  /** The positions at which the listing begins and ends. */
  readonly first: Uint8Array;
  readonly last: Uint8Array;
  readonly reverse: boolean;
  private readonly delimiter: string;
  private readonly prefixBytes: number;

  constructor({ from, end, reverse = false, delimiter, prefixBytes = 0 }: ListRange) {
    [this.first, this.last] = reverse ? [end, from] : [from, end];
    this.reverse = reverse;
    this.delimiter = delimiter === undefined ? '' : latin1(delimiter);
    this.prefixBytes = prefixBytes;
  }

  get hasFolders(): boolean {
    return this.delimiter !== '';
  }

  /** Compares two keys, or two positions. Negative if the listing meets `a` first. */
  compare(a: Uint8Array, b: Uint8Array): number {
    return this.reverse ? compareBytes(b, a) : compareBytes(a, b);
  }

  /** Whether a listing at this position has yet to meet the key. */
  isAhead(key: Uint8Array, position: Uint8Array): boolean {
    return this.reverse ? compareBytes(key, position) < 0 : compareBytes(key, position) >= 0;
  }

  isOver(position: Uint8Array): boolean {
    return this.compare(position, this.last) >= 0;
  }

  further(a: Uint8Array, b: Uint8Array): Uint8Array {
    return this.compare(a, b) >= 0 ? a : b;
  }

  /** Returns the bounds of the keys that lie ahead of a position. */
  rest(position: Uint8Array): Pick<ListRange, 'from' | 'end'> {
    return this.reverse ? { from: this.last, end: position } : { from: position, end: this.last };
  }

  before(key: Uint8Array): Uint8Array {
    return this.reverse ? keyAfter(key) : key;
  }

  after(key: Uint8Array): Uint8Array {
    return this.reverse ? key : keyAfter(key);
  }

  /** Returns the key up to and including its first delimiter, or undefined if it is in no folder. */
  folderOf(key: Uint8Array): Uint8Array | undefined {
    const at = this.hasFolders ? latin1(key).indexOf(this.delimiter, this.prefixBytes) : -1;
    return at < 0 ? undefined : key.subarray(0, at + this.delimiter.length);
  }

  /** Returns the position after a live key. One such key shows that its folder exists, so the rest is skipped. */
  afterLive(key: Uint8Array): Uint8Array {
    const folder = this.folderOf(key);
    if (folder === undefined) return this.after(key);
    const position = this.reverse ? folder : prefixEnd(folder);
    return this.isOver(position) ? this.last : position;
  }
}

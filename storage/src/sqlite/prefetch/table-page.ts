const INTERIOR = 5;
const LEAF = 13;

/**
 * Reads a page of a table's B-tree (sqlite.org/fileformat2.html, section 1.6). The page may be outdated, torn or
 * corrupt, so the results are guesses, and no method throws.
 */
export class TablePage {
  readonly cells: number;
  private readonly bytes: Uint8Array;
  /** Where the next varint begins. */
  private at = 0;

  constructor(bytes: Uint8Array) {
    // An interior page is kept, and must not hold on to a pooled buffer.
    this.bytes = bytes[0] === INTERIOR ? new Uint8Array(bytes) : bytes;
    this.cells = this.uint(3, 2);
  }

  get isInterior(): boolean {
    return this.bytes[0] === INTERIOR;
  }

  get isLeaf(): boolean {
    return this.bytes[0] === LEAF;
  }

  /** For a leaf: the room between its cell pointers and its cells. */
  get freeBytes(): number {
    return this.uint(5, 2) - 8 - 2 * this.cells;
  }

  /** For an overflow page: the next one, or 0. */
  get nextOverflow(): number {
    return this.uint(0, 4);
  }

  /** Returns the first cell whose rowid is not below `rowid`, or `cells` if there is none. */
  search(rowid: number): number {
    let [low, high] = [0, this.cells];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.rowid(middle) < rowid) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  rowid(cell: number): number {
    if (this.isInterior) this.at = this.offsetOf(cell) + 4;
    else this.payloadBytes(cell);
    return this.varint();
  }

  /** For an interior page: the child left of a cell, or the last child for `cells`. */
  child(cell: number): number {
    return this.uint(cell === this.cells ? 8 : this.offsetOf(cell), 4);
  }

  /** For a leaf: the first overflow page of a cell, or 0. */
  overflow(cell: number): number {
    const size = this.bytes.length;
    const payload = this.payloadBytes(cell);
    const [least, most] = [Math.floor(((size - 12) * 32) / 255) - 23, size - 35];
    if (payload <= most) return 0;
    const local = least + ((payload - least) % (size - 4));
    this.varint();
    return this.uint(this.at + (local <= most ? local : least), 4);
  }

  private payloadBytes(cell: number): number {
    this.at = this.offsetOf(cell);
    return this.varint();
  }

  private offsetOf(cell: number): number {
    return this.uint((this.isInterior ? 12 : 8) + 2 * cell, 2);
  }

  private uint(at: number, length: number): number {
    let value = 0;
    for (let i = 0; i < length; i++) value = value * 256 + (this.bytes[at + i] ?? 0);
    return value;
  }

  /** Rowids have 52 bits, so the ninth byte, which has another form, never occurs. */
  private varint(): number {
    for (let value = 0; ;) {
      const byte = this.bytes[this.at++] ?? 0;
      value = value * 128 + (byte & 127);
      if (byte < 128) return value;
    }
  }
}

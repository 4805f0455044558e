/** Collects the bytes of one record from several chunks, at most `bytesMax` of them, so that memory is bounded. */
export class RecordBytes {
  readonly #bytesMax: number;
  #parts: Buffer[] = [];
  #length = 0;
  #tooLong = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /** Returns whether these bytes are the ones that make the record too long. */
  overflowsWith(bytes: Buffer): boolean {
    return !this.#tooLong && this.#length + bytes.length > this.#bytesMax;
  }

  /** Returns the record so far followed by `tail`, or undefined if some of it has been dropped. */
  with(tail: Buffer): Buffer | undefined {
    return this.#tooLong ? undefined : Buffer.concat([...this.#parts, tail]);
  }

  add(bytes: Buffer): void {
    if (bytes.length === 0 || this.#tooLong) return;
    const room = this.#bytesMax - this.#length;
    this.#tooLong = bytes.length > room;
    this.#parts.push(this.#tooLong ? bytes.subarray(0, room) : bytes);
    this.#length += Math.min(bytes.length, room);
  }

  /** Returns the record, or its beginning if it is too long, and starts the next. */
  take(): { readonly bytes: Buffer; readonly tooLong: boolean } {
    const [only] = this.#parts;
    const bytes =
      this.#parts.length === 1 && only !== undefined ? only : Buffer.concat(this.#parts, this.#length);
    const tooLong = this.#tooLong;
    this.#parts = [];
    this.#length = 0;
    this.#tooLong = false;
    return { bytes, tooLong };
  }
}

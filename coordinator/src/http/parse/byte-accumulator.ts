/**
 * Collects the chunks of a body into one buffer. A one-byte chunk costs about a hundred bytes as an object,
 * and a client may send half a million of them, so chunks are copied on arrival into a buffer at most twice
 * their total size. The first chunk is not copied, because most bodies have only one.
 */
export class ByteAccumulator {
  length = 0;
  private bytes: Buffer = EMPTY;

  private readonly expected: number;

  /** If the total length is known, the buffer is allocated only once. */
  constructor(expected = 0) {
    this.expected = expected;
  }

  add(chunk: Uint8Array): void {
    const needed = this.length + chunk.length;
    if (this.length === 0) {
      this.bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    } else {
      if (needed > this.bytes.length) this.grow(needed);
      this.bytes.set(chunk, this.length);
    }
    this.length = needed;
  }

  toBytes(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  private grow(needed: number): void {
    const grown = Buffer.allocUnsafe(
      needed <= this.expected ? this.expected : Math.max(needed, this.length * 2),
    );
    this.bytes.copy(grown, 0, 0, this.length);
    this.bytes = grown;
  }
}

const EMPTY = Buffer.alloc(0);

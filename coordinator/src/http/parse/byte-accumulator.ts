/**
 * Collects the chunks of a body into one buffer. A one-byte chunk costs about a hundred bytes as an object,
 * and a client may send half a million of them, so chunks are copied on arrival into a buffer at most twice
 * their total size. Without a prefix the first chunk is not copied, because most bodies have only one.
 */
export class ByteAccumulator {
  /** The bytes added, without the prefix. */
  length = 0;
  private bytes: Uint8Array;
  private readonly prefixLength: number;
  private readonly expected: number;

  /** If the total length is known, the buffer is allocated only once. The result starts with `prefix`. */
  constructor(expected = 0, prefix = NO_PREFIX) {
    this.bytes = prefix;
    this.prefixLength = prefix.length;
    this.expected = expected;
  }

  add(chunk: Uint8Array): void {
    const used = this.prefixLength + this.length;
    if (used === 0) {
      this.bytes = chunk;
    } else {
      if (used + chunk.length > this.bytes.length) this.grow(this.length + chunk.length);
      this.bytes.set(chunk, used);
    }
    this.length += chunk.length;
  }

  toBytes(): Uint8Array {
    const used = this.prefixLength + this.length;
    return used === this.bytes.length ? this.bytes : this.bytes.subarray(0, used);
  }

  private grow(needed: number): void {
    const room = needed <= this.expected ? this.expected : Math.max(needed, this.length * 2);
    const grown = Buffer.allocUnsafe(this.prefixLength + room);
    grown.set(this.toBytes());
    this.bytes = grown;
  }
}

const NO_PREFIX: Uint8Array = new Uint8Array(0);

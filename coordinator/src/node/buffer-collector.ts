export interface BufferHeap {
  /** The bytes of all buffers, including dead ones that have not been freed. */
  bufferBytes(): number;
  collectNursery(): void;
}

/**
 * Frees the buffers of large values by minor collections, before V8 resorts to a major one.
 *
 * V8 starts a minor collection when the nursery is full, and a buffer takes only a few hundred bytes of it.
 * With 64 KiB values, dead buffers would therefore start a major collection every few hundred requests.
 */
export class BufferCollector {
  private readonly heap: BufferHeap;
  private uncheckedBytes = 0;
  /** The least buffer memory seen since the last collection. V8's own collections lower it too. */
  private lowestBytes = Number.POSITIVE_INFINITY;

  constructor(heap: BufferHeap) {
    this.heap = heap;
  }

  /** Counts bytes of request and response bodies, and collects if buffer memory has grown enough. */
  onBodyBytes(bytes: number): void {
    this.uncheckedBytes += bytes;
    if (this.uncheckedBytes < CHECK_EVERY_BYTES) return;
    this.uncheckedBytes = 0;
    const bufferBytes = this.heap.bufferBytes();
    this.lowestBytes = Math.min(this.lowestBytes, bufferBytes);
    if (bufferBytes - this.lowestBytes < GROWTH_BYTES_MAX) return;
    this.heap.collectNursery();
    // V8 frees the memory on another thread, so the next check sees the result.
    this.lowestBytes = bufferBytes;
  }
}

const CHECK_EVERY_BYTES = 512 * 1024;
/** With less, requests would live through two collections, which moves their buffers to the old generation. */
const GROWTH_BYTES_MAX = 14 * 1024 * 1024;

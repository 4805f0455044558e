import { BATCH_BYTES_MAX } from '@circlet/client/limits.ts';

export interface BatchLimits {
  readonly operations: number;
  readonly bytes: number;
}

/** The limit of a batch, less room for the JSON around the operations. */
export const OPERATIONS_BYTES_MAX = BATCH_BYTES_MAX - 1024;

/**
 * Groups records into units of work within the limits of one request. A record that fills a batch gets a unit
 * to itself.
 */
export class Batches<T> {
  readonly #limits: BatchLimits;
  readonly #sizeOf: (item: T) => number;
  #items: T[] = [];
  #bytes = 0;

  constructor(limits: BatchLimits, sizeOf: (item: T) => number) {
    this.#limits = limits;
    this.#sizeOf = sizeOf;
  }

  /**
   * Adds an item. Returns the units that are now complete: the one it fills, and the one it did not fit in.
   */
  add(item: T): T[][] {
    const bytes = this.#sizeOf(item);
    const full: T[][] = this.#bytes + bytes > this.#limits.bytes ? this.flush() : [];
    this.#items.push(item);
    this.#bytes += bytes;
    return this.#items.length >= this.#limits.operations ? [...full, ...this.flush()] : full;
  }

  flush(): T[][] {
    const items = this.#items;
    this.#items = [];
    this.#bytes = 0;
    return items.length === 0 ? [] : [items];
  }
}

/** Returns an upper bound of an operation's size in the JSON of a batch. */
export function operationBytes(bucket: string, key: string, valueBytes: number): number {
  // JSON may turn a byte of a name into six (\u0001); base64 turns three bytes into four.
  return 6 * (Buffer.byteLength(bucket) + Buffer.byteLength(key)) + Math.ceil(valueBytes / 3) * 4 + 256;
}

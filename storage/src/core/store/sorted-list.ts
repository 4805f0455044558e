/** A chunk is split when it grows beyond this many items. */
const CHUNK_MAX = 512;

/**
 * Items in the order of their keys, with at most one item for a key. They are kept in chunks, like the leaves of a B-tree with two levels,
 * so that an insertion moves the items of one chunk and not those of the whole list.
 */
export class SortedList<Key, Item extends Key> {
  size = 0;
  /** No chunk is empty. */
  private readonly chunks: Item[][] = [];
  private readonly compare: (a: Key, b: Key) => number;

  constructor(compare: (a: Key, b: Key) => number) {
    this.compare = compare;
  }

  get(key: Key): Item | undefined {
    const chunk = this.chunks[this.chunkOf(key)] ?? [];
    const item = chunk[this.indexIn(chunk, key)];
    return item !== undefined && this.compare(item, key) === 0 ? item : undefined;
  }

  /** The list must not have an item with this key. */
  add(item: Item): void {
    const position = this.chunkOf(item);
    const chunk = this.chunks[position];
    this.size++;
    if (chunk === undefined) {
      this.chunks.push([item]);
      return;
    }
    chunk.splice(this.indexIn(chunk, item), 0, item);
    if (chunk.length > CHUNK_MAX) this.chunks.splice(position + 1, 0, chunk.splice(CHUNK_MAX / 2));
  }

  /** The list must have an item with this key. */
  remove(key: Key): void {
    const position = this.chunkOf(key);
    const chunk = this.chunks[position] as Item[];
    this.size--;
    chunk.splice(this.indexIn(chunk, key), 1);
    if (chunk.length === 0) this.chunks.splice(position, 1);
  }

  /** The items from `key` on, or all of them. The list must not change during the iteration. */
  *from(key: Key | undefined): Generator<Item> {
    const first = key === undefined ? 0 : this.chunkOf(key);
    for (let position = first; position < this.chunks.length; position++) {
      const chunk = this.chunks[position] as Item[];
      const start = position === first && key !== undefined ? this.indexIn(chunk, key) : 0;
      for (let i = start; i < chunk.length; i++) yield chunk[i] as Item;
    }
  }

  /** The items below `key`, in descending order. The list must not change during the iteration. */
  *below(key: Key): Generator<Item> {
    const first = this.chunkOf(key);
    for (let position = first; position >= 0; position--) {
      const chunk = this.chunks[position] ?? [];
      const end = position === first ? this.indexIn(chunk, key) : chunk.length;
      for (let i = end - 1; i >= 0; i--) yield chunk[i] as Item;
    }
  }

  /** The position of the chunk in which the key is, or would be. */
  private chunkOf(key: Key): number {
    let low = 0;
    let high = this.chunks.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      const chunk = this.chunks[middle] as Item[];
      if (this.compare(chunk[chunk.length - 1] as Item, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The index of the first item that is not less than the key. */
  private indexIn(chunk: readonly Item[], key: Key): number {
    let low = 0;
    let high = chunk.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.compare(chunk[middle] as Item, key) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

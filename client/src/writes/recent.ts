/** A map that keeps only the entries that were set last. */
export class RecentMap<V> {
  readonly #entries = new Map<string, V>();
  readonly #capacity: number;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get(key: string): V | undefined {
    return this.#entries.get(key);
  }

  /** Returns the value that was dropped to make room, if any. */
  set(key: string, value: V): V | undefined {
    this.#entries.delete(key);
    this.#entries.set(key, value);
    if (this.#entries.size <= this.#capacity) return undefined;
    const [oldestKey, oldest] = this.#entries.entries().next().value as [string, V];
    this.#entries.delete(oldestKey);
    return oldest;
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }
}

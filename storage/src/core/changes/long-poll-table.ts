import type { WatchedRange } from './journal.ts';

/**
 * The requests that wait for a write. A write finds its own with one lookup for its key, and one for each length
 * that a watched prefix has.
 */
export class LongPollTable<Request extends WatchedRange> {
  /** When each request arrived, oldest first. */
  private readonly arrivals = new Map<Request, number>();
  private readonly byKey = new Map<string, Set<Request>>();
  /** By the length of the prefix, and then by the prefix. */
  private readonly byPrefix = new Map<number, Map<string, Set<Request>>>();

  get size(): number {
    return this.arrivals.size;
  }

  add(request: Request, nowMs: number): void {
    const index = this.indexOf(request);
    if (request.isPrefix) this.byPrefix.set(request.key.length, index);
    index.set(request.key, (index.get(request.key) ?? new Set<Request>()).add(request));
    this.arrivals.set(request, nowMs);
  }

  /** Removes and returns the requests whose range has this key. */
  takeMatching(key: string): readonly Request[] {
    const found = [...(this.byKey.get(key) ?? [])];
    for (const [length, index] of this.byPrefix) {
      if (length > key.length) continue;
      for (const request of index.get(key.slice(0, length)) ?? []) found.push(request);
    }
    return this.remove(found);
  }

  /** Removes and returns the requests that arrived by this time. */
  takeArrivedBy(atMs: number): readonly Request[] {
    const found: Request[] = [];
    for (const [request, arrivedMs] of this.arrivals) {
      if (arrivedMs > atMs) break;
      found.push(request);
    }
    return this.remove(found);
  }

  private remove(requests: readonly Request[]): readonly Request[] {
    for (const request of requests) {
      const index = this.indexOf(request);
      const others = index.get(request.key);
      others?.delete(request);
      if (others?.size === 0) index.delete(request.key);
      if (request.isPrefix && index.size === 0) this.byPrefix.delete(request.key.length);
      this.arrivals.delete(request);
    }
    return requests;
  }

  private indexOf({ key, isPrefix }: WatchedRange): Map<string, Set<Request>> {
    return isPrefix ? (this.byPrefix.get(key.length) ?? new Map<string, Set<Request>>()) : this.byKey;
  }
}

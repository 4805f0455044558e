/** A binary heap of items by due time. Items with equal times come out in insertion order. */
export class TimerQueue<T> {
  private readonly heap: Entry<T>[] = [];
  private pushed = 0;

  get nextMs(): number | undefined {
    return this.heap[0]?.dueMs;
  }

  push(dueMs: number, item: T): void {
    const { heap } = this;
    const entry = { dueMs, order: this.pushed++, item };
    let at = heap.length;
    while (at > 0) {
      const parent = heap[(at - 1) >> 1] as Entry<T>;
      if (!isBefore(entry, parent)) break;
      heap[at] = parent;
      at = (at - 1) >> 1;
    }
    heap[at] = entry;
  }

  /** Removes and returns the earliest item, if it is due by `nowMs`. */
  pop(nowMs: number): T | undefined {
    const { heap } = this;
    const top = heap[0];
    if (top === undefined || top.dueMs > nowMs) return undefined;
    const last = heap.pop() as Entry<T>;
    if (last === top) return top.item;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Entry<T>, heap[child] as Entry<T>)) child++;
      const least = heap[child] as Entry<T>;
      if (!isBefore(least, last)) break;
      heap[at] = least;
      at = child;
    }
    heap[at] = last;
    return top.item;
  }

  clear(): void {
    this.heap.length = 0;
  }
}

interface Entry<T> {
  readonly dueMs: number;
  readonly order: number;
  readonly item: T;
}

function isBefore<T>(a: Entry<T>, b: Entry<T>): boolean {
  return a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.order < b.order);
}

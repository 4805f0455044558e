/**
 * A table of in-flight items by id. Ids are sequential and nearly all items finish before a few thousand more
 * start, so each gets its own slot in an array that is allocated once.
 *
 * A Map would reallocate its backing table every few hundred entries. A discarded table that has reached the
 * old generation still references its entries and gets them promoted too: about a fifth of all of a
 * coordinator's allocations.
 */
export class InFlight<T extends { readonly id: number }> {
  private readonly table: (T | undefined)[] = new Array<T | undefined>(SLOTS).fill(undefined);
  /** Items whose slot was still occupied by a long-running item. */
  private readonly overflow = new Map<number, T>();
  /** Bounds on the ids present, so that `values` scans few slots. */
  private lowest = 0;
  private highest = -1;

  get(id: number): T | undefined {
    const held = this.table[id % SLOTS];
    return held?.id === id ? held : this.overflow.get(id);
  }

  /** Adds an item. If its id is already present, the caller must delete that entry first. */
  set(item: T): void {
    const slot = item.id % SLOTS;
    if (item.id > this.highest) this.highest = item.id;
    if (item.id < this.lowest) this.lowest = item.id;
    if (this.table[slot] === undefined) this.table[slot] = item;
    else this.overflow.set(item.id, item);
  }

  delete(id: number): void {
    const slot = id % SLOTS;
    if (this.table[slot]?.id === id) this.table[slot] = undefined;
    else this.overflow.delete(id);
  }

  clear(): void {
    this.table.fill(undefined);
    this.overflow.clear();
  }

  /** Returns the items in id order. */
  values(): readonly T[] {
    const all = [...this.overflow.values()];
    for (let id = Math.max(this.lowest, this.highest - SLOTS + 1); id <= this.highest; id++) {
      const held = this.table[id % SLOTS];
      if (held !== undefined) all.push(held);
    }
    const sorted = all.toSorted((a, b) => a.id - b.id);
    this.lowest = sorted[0]?.id ?? this.highest + 1;
    return sorted;
  }
}

const SLOTS = 4_096;

import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { type Entry, justBefore, type Locator, type Store, type Table, valueBytes } from '../store/store.ts';

/**
 * Goes once through what a table has of some vnodes, a little each second: a turn is what requests wait for. It costs by what is
 * read, and that is of all vnodes of the turn together, as each may have little.
 */
export class ThrottledScan {
  private readonly store: Store;
  private readonly ring: Ring;
  private readonly table: Table;
  /** Vnodes that may have some. */
  private readonly left: number[];
  /** Where it is in the first of them. */
  private after: Locator | undefined;

  constructor(store: Store, ring: Ring, isToClear: (vnode: number) => boolean, table: Table = 'rows') {
    this.store = store;
    this.table = table;
    this.ring = ring;
    this.left = Array.from({ length: ring.vnodes }, (_, vnode) => vnode).filter(isToClear);
  }

  get isDone(): boolean {
    return this.left.length === 0;
  }

  /** Once a second. `share` is for what costs more than to delete it. */
  step(take: (entries: readonly Entry[], vnode: number) => void, share = 1): void {
    const [rowsMax, bytesMax] = [ROWS_PER_STEP * share, BYTES_PER_STEP * share];
    for (let rows = 0, bytes = 0; rows < rowsMax && bytes < bytesMax; ) {
      const vnode = this.left[0];
      if (vnode === undefined) return;
      const [first, end] = prefixesOf(wholeVnode(vnode), this.ring.vnodes);
      const limits = { entries: rowsMax - rows, bytes: bytesMax - bytes, end };
      const { entries, isAll } = this.store.scanWithin(this.table, this.after ?? justBefore(first), limits);
      take(entries, vnode);
      // A look costs something too.
      rows += entries.length + 1;
      bytes += valueBytes(entries);
      this.after = isAll ? undefined : entries.at(-1)?.at;
      if (isAll) this.left.shift();
    }
  }
}

const ROWS_PER_STEP = 2_000;
const BYTES_PER_STEP = 4 * 1024 * 1024;

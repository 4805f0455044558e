import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { type Entry, justBefore, type Locator, type Store, type Table, valueBytes } from '../store/store.ts';

/**
 * Scans some vnodes of a table once, a little each second, because requests wait while a slice runs. The
 * limit applies to all vnodes of a slice together, since each may hold little.
 */
export class ThrottledScan {
  private readonly store: Store;
  private readonly ring: Ring;
  private readonly table: Table;
  /** The vnodes that remain. */
  private readonly remaining: number[];
  /** The cursor in the first remaining vnode. */
  private after: Locator | undefined;

  constructor(store: Store, ring: Ring, includes: (vnode: number) => boolean, table: Table = 'rows') {
    this.store = store;
    this.table = table;
    this.ring = ring;
    this.remaining = Array.from({ length: ring.vnodes }, (_, vnode) => vnode).filter(includes);
  }

  get isDone(): boolean {
    return this.remaining.length === 0;
  }

  /**
   * Scans the next slice, which is `share` of one second's work. Let the shares of a second add up to less than
   * 1 if `visit` costs more than a deletion.
   */
  runSlice(visit: (entries: readonly Entry[], vnode: number) => void, share = 1): void {
    const [rowsMax, bytesMax] = [ROWS_PER_SLICE * share, BYTES_PER_SLICE * share];
    for (let rows = 0, bytes = 0; rows < rowsMax && bytes < bytesMax; ) {
      const vnode = this.remaining[0];
      if (vnode === undefined) return;
      const [first, end] = prefixesOf(wholeVnode(vnode), this.ring.vnodes);
      const limits = { entries: rowsMax - rows, bytes: bytesMax - bytes, end };
      const { entries, isAll } = this.store.scanWithin(this.table, this.after ?? justBefore(first), limits);
      visit(entries, vnode);
      // An empty scan has a cost too.
      rows += entries.length + 1;
      bytes += valueBytes(entries);
      this.after = isAll ? undefined : entries.at(-1)?.at;
      if (isAll) this.remaining.shift();
    }
  }
}

const ROWS_PER_SLICE = 2_000;
const BYTES_PER_SLICE = 4 * 1024 * 1024;

import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import {
  cursorAfter,
  type Entry,
  justBefore,
  type Locator,
  type Store,
  type Table,
  valueBytes,
} from '../store/store.ts';
import type { SliceSize, Work } from '../background/job.ts';

/**
 * Scans some vnodes of a table once, in slices of the size that the runner allows. The limit applies to all vnodes
 * of a slice together, since each may hold little.
 */
export class ThrottledScan {
  private readonly store: Store;
  private readonly ring: Ring;
  private readonly table: Table;
  /** The vnodes that remain. */
  private readonly remaining: number[];
  private readonly total: number;
  /** The cursor in the first remaining vnode. */
  private after: Locator | undefined;

  constructor(store: Store, ring: Ring, includes: (vnode: number) => boolean, table: Table = 'rows') {
    this.store = store;
    this.table = table;
    this.ring = ring;
    this.remaining = Array.from({ length: ring.vnodes }, (_, vnode) => vnode).filter(includes);
    this.total = this.remaining.length;
  }

  get progress(): number {
    return this.isDone ? 1 : 1 - this.remaining.length / this.total;
  }

  get isDone(): boolean {
    return this.remaining.length === 0;
  }

  /** Scans the next slice. Returns undefined if nothing was left. */
  runSlice(size: SliceSize, visit: (entries: readonly Entry[]) => void): Work | undefined {
    if (this.isDone) return undefined;
    let [rows, bytes] = [0, 0];
    // An empty scan has a cost too.
    for (let scans = 0; rows + scans < size.rows && bytes < size.bytes; scans++) {
      const vnode = this.remaining[0];
      if (vnode === undefined) break;
      const [first, end] = prefixesOf(wholeVnode(vnode), this.ring.vnodes);
      const limits = { entries: size.rows - rows, bytes: size.bytes - bytes, end };
      const found = this.store.scanWithin(this.table, this.after ?? justBefore(first), limits);
      const { entries, isAll } = found;
      visit(entries);
      rows += entries.length;
      bytes += valueBytes(entries);
      this.after = cursorAfter(found);
      if (!isAll) break;
      this.remaining.shift();
    }
    return { rows, bytes };
  }
}

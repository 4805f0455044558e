import type { PageFile } from './page-file.ts';
import type { TablePage } from './table-page.ts';

/** These end a walk through corrupt pages. The second covers the largest value. */
const DEPTH_MAX = 8;
const OVERFLOW_PAGES_MAX = 140;
/** The copies of interior pages then take about 24 MiB at most. */
const GENERATION_MAX = 6_000;
/** A leaf with less room may have to share its rows with its neighbours when a row is added, or grows. */
const ROOM_FOR_NEW_ROW = 600;
const ROOM_FOR_UPDATE = 64;

/**
 * Reads the pages that SQLite will need for a row, so that they are in the kernel's cache by then. No row is taken
 * from them: a wrong guess only means that SQLite reads the right page from the disk.
 */
export class RowPages {
  private readonly file: Pick<PageFile, 'read'>;
  private readonly root: number;
  private readonly cachePages: () => number;
  /**
   * What was used so recently that SQLite still has it: interior pages by their number, and rows by `rowKey`. When the
   * newer generation is full, the older one is dropped.
   */
  private newer = new Map<number, TablePage | 'row'>();
  private older = new Map<number, TablePage | 'row'>();

  constructor(file: Pick<PageFile, 'read'>, root: number, cachePages: () => number) {
    this.file = file;
    this.root = root;
    this.cachePages = cachePages;
  }

  isCached(prefix: number): boolean {
    return this.recall(rowKey(prefix)) !== undefined;
  }

  async load(prefix: number, isWrite: boolean): Promise<void> {
    let parent: TablePage | undefined;
    for (let [number, depth] = [this.root, 0]; depth < DEPTH_MAX; depth++) {
      const known = this.recall(number);
      const page = typeof known === 'object' ? known : await this.file.read(number);
      if (page.isLeaf) await this.loadAround(page, parent, prefix, isWrite);
      if (!page.isInterior) break;
      this.remember(number, page);
      parent = page;
      number = page.child(page.search(prefix));
    }
    this.remember(rowKey(prefix), 'row');
  }

  /** Drops the copies of pages that a checkpoint has rewritten. */
  forget(pages: readonly number[]): void {
    for (const number of pages) {
      this.newer.delete(number);
      this.older.delete(number);
    }
  }

  private async loadAround(
    leaf: TablePage,
    parent: TablePage | undefined,
    prefix: number,
    isWrite: boolean,
  ): Promise<void> {
    const cell = leaf.search(prefix);
    const isFound = cell < leaf.cells && leaf.rowid(cell) === prefix;
    let overflow = isFound ? leaf.overflow(cell) : 0;
    for (let i = 0; overflow !== 0 && i < OVERFLOW_PAGES_MAX; i++)
      overflow = (await this.file.read(overflow)).nextOverflow;
    if (parent === undefined) return;
    const maySplit = isWrite && leaf.freeBytes < (isFound ? ROOM_FOR_UPDATE : ROOM_FOR_NEW_ROW);
    const child = parent.search(prefix);
    const neighbours: Promise<TablePage>[] = [];
    // `BtreeOrderCheck` reads two rows on each side of a missing one.
    if (child > 0 && (maySplit || (!isFound && cell < 2)))
      neighbours.push(this.file.read(parent.child(child - 1)));
    if (child < parent.cells && (maySplit || (!isFound && cell > leaf.cells - 2)))
      neighbours.push(this.file.read(parent.child(child + 1)));
    await Promise.all(neighbours);
  }

  private recall(key: number): TablePage | 'row' | undefined {
    const value = this.newer.get(key) ?? this.older.get(key);
    if (value !== undefined) this.remember(key, value);
    return value;
  }

  private remember(key: number, value: TablePage | 'row'): void {
    if (this.newer.set(key, value).size >= Math.min(GENERATION_MAX, this.cachePages() / 3))
      [this.older, this.newer] = [this.newer, new Map<number, TablePage | 'row'>()];
  }
}

const rowKey = (prefix: number): number => -1 - prefix;

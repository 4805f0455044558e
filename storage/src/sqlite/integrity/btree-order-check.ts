import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { Table } from '../../core/store/store.ts';

/**
 * Detects corrupt B-tree keys, which no checksum covers (sqlite.org/fileformat2.html, section 1.6). A flipped
 * bit in such a key silently leads a search past its row, or ends a scan early. The rows on either side of
 * where the search ended reveal it: SQLite steps to them without comparing them with the search key, so after
 * a misdirected search they are out of order with that key.
 */
export class BtreeOrderCheck {
  private readonly statement: StatementSync;
  /** The last check found no row between these keys. */
  private gapAfter = 0;
  private gapBefore = 0;

  constructor(database: DatabaseSync, table: Table) {
    // Read keys as floats, because a corrupt key can exceed the safe integer range.
    const before = (skip: number) =>
      `(SELECT h + 0.0 FROM ${table} WHERE h < ?1 ORDER BY h DESC LIMIT 1 OFFSET ${skip})`;
    const after = (skip: number) =>
      `(SELECT h + 0.0 FROM ${table} WHERE h > ?1 ORDER BY h LIMIT 1 OFFSET ${skip})`;
    // Take two rows on each side, because the nearer one may itself be the corrupt one.
    this.statement = database.prepare(`SELECT ${before(1)}, ${before(0)}, ?1, ${after(0)}, ${after(1)}`);
    this.statement.setReturnArrays(true);
  }

  areInOrder(prefix: number): boolean {
    this.forgetGap();
    const keys = this.statement.get(prefix) as unknown as readonly (number | null)[];
    let last = Number.NEGATIVE_INFINITY;
    for (const key of keys) {
      if (key === null) continue;
      if (key <= last) return false;
      last = key;
    }
    this.gapAfter = prefix;
    this.gapBefore = keys[NEXT_ROW] ?? Number.POSITIVE_INFINITY;
    return true;
  }

  /**
   * Returns whether a search that found no row can be trusted. A refill misses thousands of ascending keys in one
   * gap between rows, which one check covers. The gap then starts after this key, where a row may be inserted.
   */
  confirmsMiss(prefix: number): boolean {
    if (prefix <= this.gapAfter || prefix >= this.gapBefore) return this.areInOrder(prefix);
    this.gapAfter = prefix;
    return true;
  }

  /** Ends the gap at a row that is written into it. */
  onWrite(prefix: number): void {
    if (prefix > this.gapAfter && prefix < this.gapBefore) this.gapBefore = prefix;
  }

  forgetGap(): void {
    this.gapBefore = 0;
  }
}

/** The column of the first row after the search key. */
const NEXT_ROW = 3;

import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { Table } from '../../core/store/store.ts';

/**
 * No checksum covers the keys that SQLite finds its way by (sqlite.org/fileformat2.html, section 1.6). One with a flipped bit leads a
 * search past its row, or ends a scan early, and nothing says so. The rows on either side of where the search has ended do: they are
 * reached from there step by step, and SQLite does not compare them with what was asked for.
 */
export class BtreeOrderCheck {
  private readonly statement: StatementSync;

  constructor(database: DatabaseSync, table: Table) {
    // As floats: a damaged key can be beyond what a number holds.
    const before = (skip: number) =>
      `(SELECT h + 0.0 FROM ${table} WHERE h < ?1 ORDER BY h DESC LIMIT 1 OFFSET ${skip})`;
    const behind = (skip: number) =>
      `(SELECT h + 0.0 FROM ${table} WHERE h > ?1 ORDER BY h LIMIT 1 OFFSET ${skip})`;
    // Two on each side: the nearer one may be the one that is damaged.
    this.statement = database.prepare(`SELECT ${before(1)}, ${before(0)}, ?1, ${behind(0)}, ${behind(1)}`);
    this.statement.setReturnArrays(true);
  }

  areInOrder(prefix: number): boolean {
    let last = Number.NEGATIVE_INFINITY;
    for (const key of this.statement.get(prefix) as unknown as readonly (number | null)[]) {
      if (key === null) continue;
      if (key <= last) return false;
      last = key;
    }
    return true;
  }
}

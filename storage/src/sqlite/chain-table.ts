import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { RING_END, type Table } from '../core/store/store.ts';
import { type Chain, decodeChain, NO_CHAIN } from './chain.ts';
import { StoreDamaged } from '../engines/errors.ts';
import { BtreeOrderCheck } from './integrity/btree-order-check.ts';
import { BLOB_OR_NULL, RowScanner } from './row-scanner.ts';

/** Returns whether to continue. A corrupt row may hold something other than a blob. */
export type VisitRow = (prefix: number, blob: unknown) => boolean;

/**
 * A table whose rowid is the prefix and whose only other column is the chain, updated in place. It verifies
 * the B-tree's order before it trusts that a row is absent, or that a scan has skipped nothing. The caller opens
 * the transaction for a write.
 */
export class ChainTable {
  private readonly name: Table;
  private readonly isKnownEmpty: () => boolean;
  private readonly orderCheck: BtreeOrderCheck;
  private readonly statementRead: StatementSync;
  private readonly statementReadWithin: StatementSync;
  private readonly scanner: RowScanner;
  private readonly statementCount: StatementSync;
  private readonly statementWrite: StatementSync;
  private readonly statementDelete: StatementSync;

  /** While `isKnownEmpty` returns true, a miss needs no order check. */
  constructor(database: DatabaseSync, name: Table, isKnownEmpty = () => false) {
    this.name = name;
    this.isKnownEmpty = isKnownEmpty;
    this.orderCheck = new BtreeOrderCheck(database, name);
    this.statementRead = prepareQuery(database, `SELECT ${BLOB_OR_NULL} FROM ${name} WHERE h = ?`);
    // SQLite takes the length of a blob from the record header, without reading its overflow pages.
    this.statementReadWithin = prepareQuery(
      database,
      `SELECT CASE WHEN length(d) > ? THEN length(d) WHEN typeof(d) = 'blob' THEN d END FROM ${name} WHERE h = ?`,
    );
    this.scanner = new RowScanner(database, name, (prefix) => this.checkOrderAround(prefix));
    this.statementCount = database.prepare(
      `SELECT count(*) AS n, max(h) AS last FROM (SELECT h FROM ${name} WHERE h > ? AND h < ${RING_END} ORDER BY h LIMIT ?)`,
    );
    this.statementWrite = database.prepare(
      `INSERT INTO ${name} (h, d) VALUES (?, ?) ON CONFLICT (h) DO UPDATE SET d = excluded.d`,
    );
    this.statementDelete = database.prepare(`DELETE FROM ${name} WHERE h = ?`);
  }

  read(prefix: number): Chain {
    const row = this.statementRead.get(prefix) as unknown as [unknown] | undefined;
    return row === undefined ? this.absent(prefix) : decodeChain(prefix, row[0]);
  }

  /** Returns the size of a row that exceeds `bytesMax`, without loading it, and otherwise its chain. */
  readWithin(prefix: number, bytesMax: number): Chain | number {
    const row = this.statementReadWithin.get(bytesMax, prefix) as unknown as [unknown] | undefined;
    if (row === undefined) return this.absent(prefix);
    return typeof row[0] === 'number' ? row[0] : decodeChain(prefix, row[0]);
  }

  write(prefix: number, blob: Uint8Array): void {
    this.orderCheck.onWrite(prefix);
    this.statementWrite.run(prefix, blob);
  }

  /** Call it after a rollback, which can bring deleted rows back. */
  rolledBack(): void {
    this.orderCheck.forgetGap();
  }

  delete(prefix: number): void {
    this.statementDelete.run(prefix);
  }

  /**
   * Visits the rows from `first` up to but excluding `end`, and returns false if `visit` ended the scan.
   * `expected` is about how many rows it will take.
   */
  scan(first: number, end: number, expected: number, visit: VisitRow): boolean {
    let last = first - 1;
    let isAll = true;
    this.checkOrderAround(last);
    for (const [prefix, blob] of this.scanner.scan(last, end, expected)) {
      // SQLite silently follows a page that has corrupt keys or is linked into the wrong part of the tree.
      if (!(prefix > last && prefix < end)) throw new StoreDamaged(`${this.name} out of order`);
      isAll = visit(prefix, blob);
      if (!isAll) break;
      last = prefix;
    }
    // This covers the row at which the scan stopped: if its key is corrupt, the next scan would start too late.
    if (last >= first) this.checkOrderAround(last);
    return isAll;
  }

  /**
   * Deletes about `bytes` of rows from `first` on, and inserts them again, which merges pages that are partly empty.
   * Returns the prefix at which to go on.
   */
  repack(first: number, bytes: number, pageBytes: number): number {
    const rows = new Map<number, Uint8Array>();
    let [next, left] = [first, bytes];
    const isAll = this.scan(first, RING_END, Math.ceil(bytes / pageBytes), (prefix, blob) => {
      next = prefix + 1;
      if (!(blob instanceof Uint8Array)) return true;
      // A larger row fills pages of its own.
      if (blob.length < pageBytes) rows.set(prefix, blob);
      left -= blob.length;
      return left > 0;
    });
    for (const prefix of rows.keys()) this.delete(prefix);
    for (const [prefix, blob] of rows) this.write(prefix, blob);
    return isAll ? RING_END : next;
  }

  /** Counts at most `limit` rows after a prefix. Returns their number, and the last prefix that it covers. */
  countAfter(prefix: number, limit: number): { readonly rows: number; readonly to: number } {
    const { n, last } = this.statementCount.get(prefix, limit) as { n: number; last: number | null };
    return { rows: n, to: n < limit || last === null ? RING_END : last };
  }

  private absent(prefix: number): Chain {
    if (!this.isKnownEmpty() && !this.orderCheck.confirmsMiss(prefix))
      throw new StoreDamaged(`${this.name} out of order`);
    return NO_CHAIN;
  }

  private checkOrderAround(prefix: number): void {
    if (!this.isKnownEmpty() && !this.orderCheck.areInOrder(prefix))
      throw new StoreDamaged(`${this.name} out of order`);
  }
}

/** Prepares a query that returns each row as an array, which is cheaper than an object. */
export function prepareQuery(database: DatabaseSync, sql: string): StatementSync {
  const statement = database.prepare(sql);
  statement.setReturnArrays(true);
  return statement;
}

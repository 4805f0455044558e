import type { DatabaseSync, StatementSync } from 'node:sqlite';
import type { Table } from '../core/store/store.ts';

/** A corrupt row may hold something other than a blob. */
export type ScannedRow = readonly [prefix: number, blob: unknown];

/** Selects the blob. The binding would throw on a corrupt one that has become a large integer. */
export const BLOB_OR_NULL = "CASE WHEN typeof(d) = 'blob' THEN d END";

/**
 * Reads a range of a table lazily, so that a caller that stops early reads few more rows. The binding allocates
 * a buffer for each blob, which costs four times as much as reading a small row. SQLite therefore concatenates
 * small rows, and the caller gets views of the result.
 */
export class RowScanner {
  private readonly singly: StatementSync;
  private readonly batch: StatementSync;
  private readonly checkOrderAround: (prefix: number) => void;

  /** `checkOrderAround` must throw if corrupt keys could misdirect a search for that prefix. */
  constructor(database: DatabaseSync, table: Table, checkOrderAround: (prefix: number) => void) {
    // Search for the very key whose surroundings were checked. A search for the next can take another path.
    const range = `FROM ${table} WHERE h > ? AND h < ? ORDER BY h`;
    // Read the key as a float: the binding would throw on a corrupt key beyond the safe integer range.
    this.singly = database.prepare(`SELECT h + 0.0, ${BLOB_OR_NULL} ${range}`);
    // With a bare `LIMIT ?`, SQLite would replan the query on every call.
    this.batch = database.prepare(
      `SELECT '[' || group_concat(h || ',' || ifnull(length(small), ${LEFT_OUT})) || ']',
         CAST(group_concat(small, '') AS BLOB)
       FROM (SELECT h, CASE WHEN typeof(d) = 'blob' AND length(d) BETWEEN 1 AND ${SMALL_BYTES_MAX} THEN d END AS small
         ${range} LIMIT ? + 0)`,
    );
    this.singly.setReturnArrays(true);
    this.batch.setReturnArrays(true);
    this.checkOrderAround = checkOrderAround;
  }

  /**
   * Yields the rows between `after` and `end` as SQLite finds them: the caller verifies their order. `expected`
   * is about how many it will take.
   */
  *scan(after: number, end: number, expected: number): Generator<ScannedRow> {
    let last: number | undefined;
    // Large rows gain nothing from a batch, and each would cost it a page.
    for (const row of this.singly.iterate(after, end) as unknown as Iterable<ScannedRow>) {
      yield row;
      if (expected < BATCH_ROWS_MIN || !isSmall(row[1])) continue;
      [last] = row;
      break;
    }
    const limit = Math.min(Math.ceil(expected), BATCH_ROWS_MAX);
    while (last !== undefined && last + 1 < end) {
      this.checkOrderAround(last);
      const [index, blobs] = this.batch.get(last, end, limit) as unknown as Batch;
      const fields = JSON.parse(index ?? '[]') as readonly number[];
      for (let i = 0, at = 0; i < fields.length; i += 2) {
        const prefix = fields[i] as number;
        const length = fields[i + 1] as number;
        yield [prefix, length === LEFT_OUT ? this.blobAt(prefix) : blobs?.subarray(at, (at += length))];
      }
      last = fields.length < 2 * limit ? undefined : fields.at(-2);
    }
  }

  private blobAt(prefix: number): unknown {
    const row = this.singly.get(prefix - 1, prefix + 1) as unknown as ScannedRow | undefined;
    if (row === undefined) this.checkOrderAround(prefix - 1);
    return row?.[1];
  }
}

/** A JSON array with the prefix and length of each row, and the concatenated blobs. */
type Batch = readonly [index: string | null, blobs: Uint8Array | null];

function isSmall(blob: unknown): boolean {
  return blob instanceof Uint8Array && blob.length <= SMALL_BYTES_MAX;
}

/** The length of a row whose blob is not in the batch. */
const LEFT_OUT = -1;
const SMALL_BYTES_MAX = 2_048;
const BATCH_ROWS_MIN = 16;
const BATCH_ROWS_MAX = 256;

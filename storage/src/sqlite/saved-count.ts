import { hash } from 'node:crypto';
import { DecodeError, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { id, struct, varint } from '@circlet/shared/codec/schema.ts';
import type { Store } from '../core/store/store.ts';
import { readTrees } from '../core/store/trees-record.ts';

/** The number of rows with prefixes up to `to`. */
export interface RowCount {
  readonly rows: number;
  readonly to: number;
}

const RECORD = 'row_count';
const saved = struct({ trees: id(32), rows: varint, to: varint });

/**
 * Saves the count for the next start, which would otherwise read every page. The record names the saved Merkle trees,
 * which every release erases with its first row write. So it needs no invalidation of its own.
 */
export function saveCount(store: Store, count: RowCount): void {
  const trees = digestOfTrees(store);
  if (trees === undefined) return;
  const writer = new Writer();
  saved.write(writer, { trees, ...count });
  store.writeMeta(RECORD, writer.finish());
}

/** Returns undefined unless the rows are as they were when the count was saved. */
export function loadCount(store: Store): RowCount | undefined {
  const record = store.readDerived(RECORD);
  if (record === undefined) return undefined;
  try {
    const { trees, ...count } = saved.read(new Reader(record));
    return trees === digestOfTrees(store) ? count : undefined;
  } catch (error) {
    // A later release may have saved another format.
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

function digestOfTrees(store: Store): string | undefined {
  const trees = readTrees(store);
  return trees.length === 0 ? undefined : hash('sha256', trees, 'binary');
}

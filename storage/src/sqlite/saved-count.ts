import { hash } from 'node:crypto';
import { DecodeError, Reader } from '@circlet/shared/codec/bytes.ts';
import { id, struct, varint } from '@circlet/shared/codec/schema.ts';
import type { RowCount, Store } from '../core/store/store.ts';
import { readTrees } from '../core/store/trees-record.ts';
import { SUMMARY_MARK } from '../core/summary/formats.ts';

const RECORD = 'row_count';
const saved = struct({ trees: id(32), rows: varint, to: varint });

/**
 * Returns the count that release 0.6.0 has saved at a clean stop, so that an upgrade need not read every page. The record names
 * the saved Merkle trees, which every release erases with its first row write.
 */
export function loadCount(store: Store): RowCount | undefined {
  const record = store.readDerived(RECORD);
  if (record === undefined) return undefined;
  try {
    const { trees, ...count } = saved.read(new Reader(record));
    return trees === digestOfTrees(store) ? count : undefined;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    return undefined;
  }
}

/** After a rollback, 0.6.0 can also name a summary of this release, which row writes leave in place. */
function digestOfTrees(store: Store): string | undefined {
  const trees = readTrees(store);
  return trees.length === 0 || trees[0] === SUMMARY_MARK ? undefined : hash('sha256', trees, 'binary');
}

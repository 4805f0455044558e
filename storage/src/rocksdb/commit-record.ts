import { RING_END } from '../core/store/store.ts';
import { StoreDamaged } from '../engines/errors.ts';
import type { Database } from './database.ts';
import { bytesOfNumber, rangeOf, taggedKey } from './keys.ts';

/**
 * Every commit writes a record under its number, and deletes that of the commit before. An intact store therefore has
 * one record. RocksDB opens a cut manifest in silence, and replays the latest WAL over what is left. The last commit
 * before that gap then still has its record, which makes two.
 */
export interface CommitRecord {
  /** 0 before the first commit. */
  number: number;
  rows: number;
  hints: number;
  /** The size of all keys and values. */
  bytes: number;
  /** The prefix at which the purge goes on, or `RING_END` if none is due. */
  purgeFrom: number;
  /** What has been deleted or overwritten since the last purge began. */
  staleBytes: number;
  deletedEntries: number;
}

/** The stored order. */
const FIELDS = ['rows', 'hints', 'bytes', 'purgeFrom', 'staleBytes', 'deletedEntries'] as const;

/** Reads from the commit `first` on. Throws {@link StoreDamaged} if commits before the last one are missing. */
export function readCommitRecord(database: Database, first: number): CommitRecord {
  const record = {
    number: 0,
    rows: 0,
    hints: 0,
    bytes: 0,
    purgeFrom: RING_END,
    staleBytes: 0,
    deletedEntries: 0,
  };
  database.scan({ ...rangeOf('commits'), from: taggedKey('commits', bytesOfNumber(first)) }, (key, value) => {
    if (record.number > 0) throw new StoreDamaged(`the commits after number ${record.number} are lost`);
    record.number = key.readDoubleBE(1);
    for (const [i, field] of FIELDS.entries()) record[field] = value.readDoubleBE(8 * i);
    return true;
  });
  return record;
}

export function writeCommitRecord(database: Database, record: CommitRecord): void {
  const value = Buffer.allocUnsafe(8 * FIELDS.length);
  for (const [i, field] of FIELDS.entries()) value.writeDoubleBE(record[field], 8 * i);
  database.delete(taggedKey('commits', bytesOfNumber(record.number - 1)));
  database.put(taggedKey('commits', bytesOfNumber(record.number)), value);
}

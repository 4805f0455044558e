import {
  CHANGED_KEYS_MAX,
  type ChangedKey,
  ORIGIN,
} from '@circlet/shared/protocol/coordinator-node/changes.ts';
import { keyAfter } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import { decodeRow, type Row, stampOf } from '../store/row.ts';
import type { Locator, Store } from '../store/store.ts';
import type { SliceSize } from '../background/job.ts';

export interface ScanPage {
  readonly keys: readonly ChangedKey[];
  /** The first key of the next page, unless this is the last. */
  readonly next: Uint8Array | undefined;
  readonly work: SliceSize;
}

/** Reads the rows of `found`, which are in key order, and returns those that were written after a stamp. */
export function changedAmong(
  store: Store,
  found: readonly Locator[],
  after: number,
  size: SliceSize,
  isOwned: (at: Locator) => boolean,
): ScanPage {
  const keys: ChangedKey[] = [];
  const work = { rows: 0, bytes: 0 };
  for (const at of found) {
    const entry = isOwned(at) ? store.get('rows', at) : undefined;
    // The stamp of a corrupt row is unknown.
    if (entry?.kind === 'corrupt') keys.push({ key: at.key, digest: NO_DIGEST });
    if (entry?.kind === 'found') {
      const row = decodeRow(entry.value);
      if (stampOf(row) > after || after === ORIGIN.stamp) keys.push({ key: at.key, digest: digestOf(row) });
      work.bytes += entry.value.length;
    }
    work.rows++;
    if (work.rows >= size.rows || work.bytes >= size.bytes || keys.length === CHANGED_KEYS_MAX)
      return { keys, next: keyAfter(at.key), work };
  }
  return { keys, next: undefined, work };
}

/** A suspect row does not count in a read, so its digest says nothing about the read's result. */
export function digestOf(row: Row | undefined): string {
  return row === undefined || row.suspectSince !== undefined ? NO_DIGEST : row.digest;
}

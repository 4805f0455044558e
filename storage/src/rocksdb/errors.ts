import { StoreOutdated } from '../core/store/store.ts';
import { isOutOfSpace } from '../engines/durable/disk-space.ts';
import { StoreDamaged, StoreUnusable } from '../engines/errors.ts';

/** A write found no space. It has changed nothing, and RocksDB writes again once there is room. */
export class DiskFull extends Error {
  override name = 'DiskFull';
}

export function isCorruption(error: unknown): boolean {
  return error instanceof StoreDamaged || error instanceof StoreOutdated;
}

/** Returns whether the process must exit because its view of the files may be wrong. */
export function isFatal(error: unknown): boolean {
  return error instanceof StoreUnusable || error instanceof StoreOutdated;
}

/** Classifies an error of the library or the file system. The library gives most causes only as text. */
export function toStoreError(error: unknown): Error {
  const text = messageOf(error);
  if (isOutOfSpace(error) || /No space left on device|quota exceeded/.test(text))
    return new DiskFull(`the disk or its quota is full: ${text}`, { cause: error });
  // RocksDB also reports a file that it could not open as "Corruption: ... IO error: ...". Only a lost one is damage.
  const isDamage = text.includes('IO error')
    ? text.includes('.sst: No such file')
    : text.includes('Corruption:');
  return new (isDamage ? StoreDamaged : StoreUnusable)(`RocksDB says "${text}"`, { cause: error });
}

/**
 * The library parses an OPTIONS file, which has no checksum. The watermark has already shown that no later release wrote
 * it. "NotFound" proves nothing, because RocksDB says that after EACCES too.
 */
export function toOpenError(path: string, error: unknown): Error {
  const text = messageOf(error);
  // The library says this after any I/O error of a read-only open.
  if (text === 'Database does not exist')
    return new StoreUnusable(`RocksDB could not open or read one of the files in ${path}`, { cause: error });
  return /column family options(?!.*(?:IO error|NotFound))/.test(text)
    ? new StoreDamaged(`RocksDB says "${text}"`, { cause: error })
    : toStoreError(error);
}

/** A failed sync is fatal even on a full disk: the commit cannot be rolled back, and its pages may be gone. */
export function toFailedSync(error: unknown): Error {
  return new StoreUnusable(`disk I/O error: ${messageOf(error)}`, { cause: error });
}

const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));

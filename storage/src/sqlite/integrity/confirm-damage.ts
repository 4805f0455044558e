import { rmSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import type { Rescue } from '../../engines/durable/durable-engine.ts';
import { readThrough } from '../../engines/durable/unreadable-files.ts';
import { StoreDamaged } from '../../engines/errors.ts';
import { exists } from '../../exists.ts';
import { toOpenError } from '../errors.ts';
import { SQLITE_FILES } from '../store-file.ts';
import { walPathOf } from './wal-watermark.ts';

/**
 * SQLite reports a read that fails with EIO as "database disk image is malformed". So before such a store is set aside,
 * its files are read whole, and SQLite checks every page. Returns undefined if the store is intact.
 */
export function confirmDamage({ path, damage, log, onProgress }: Rescue): string | undefined {
  // A full disk leaves the marker empty.
  const mayBeFailedRead = damage === '' || damage.includes('malformed');
  if (!mayBeFailedRead || !exists(path)) return damage;
  log({ level: 'warn', event: 'store_check_started', fields: { reason: damage } });
  if (exists(walPathOf(path))) readThrough(walPathOf(path), Number.POSITIVE_INFINITY);
  readThrough(path, Number.POSITIVE_INFINITY, (share) => onProgress(share / 2));
  if (!passesCheck(path)) return damage;
  log({ level: 'alarm', event: 'store_read_failed', fields: { reason: INTACT } });
  return undefined;
}

const INTACT = 'the store is intact, so a read of the volume must have failed';

function passesCheck(path: string): boolean {
  let database: DatabaseSync | undefined;
  try {
    // Closing a writable database would checkpoint its WAL, past the watermark.
    database = new DatabaseSync(path, { readOnly: true });
    return database.prepare('PRAGMA integrity_check(1)').get()?.['integrity_check'] === 'ok';
  } catch (error) {
    const failure = toOpenError(path, error);
    if (failure instanceof StoreDamaged) return false;
    throw failure;
  } finally {
    database?.close();
    for (const strayOf of SQLITE_FILES.strayFiles) rmSync(strayOf(path), { force: true });
  }
}

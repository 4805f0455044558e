import type { DatabaseSync } from 'node:sqlite';
import { StoreDamaged, StoreUnusable } from '../engines/errors.ts';
import { withChecksum, verifyChecksum } from './integrity/checksum.ts';

/**
 * The format is stored twice: in the file header, which has no checksum, and in a checksummed meta record.
 * Comparing them distinguishes a file of a later version, which must be left alone, from a file with a
 * corrupt header.
 */
export const FORMATS = {
  plain: 5,
  /** With the table `journal`, which is emptied when the store is opened (`format-6.ts`). */
  withJournal: 6,
  /** With the table `name_runs` (`key-index.ts`). A release that would overlook its keys refuses this number. There is no format 7, which one flipped bit would turn into 5. */
  withNameRuns: 8,
} as const;
/** The number in `placeholder.ts`, which no release can open. */
export const OTHER_ENGINE_FORMAT = 100;
const FORMATS_MAX = 1_000;
/** "CRCL": identifies the database as a Circlet store. */
export const APPLICATION_ID = 0x4352434c;

/**
 * Returns whether the file is new, and throws if it is corrupt or foreign. Call it before any write: the file
 * may be another application's database.
 */
export function isNewStore(path: string, database: DatabaseSync): boolean {
  const format = pragma(database, 'user_version');
  const { n: tables } = database.prepare('SELECT count(*) AS n FROM sqlite_schema').get() as { n: number };
  if (format === 0 && tables === 0) return true;
  const application = pragma(database, 'application_id') as number;
  if (isReadable(format) && application === APPLICATION_ID) return false;
  // No other application id is one bit away from ours, and format numbers are small, so a wild value means
  // corruption.
  const isOurs = application === APPLICATION_ID || isBitFlip(application);
  const isFormat = typeof format === 'number' && format > 0 && format < FORMATS_MAX;
  if ((isOurs && (isReadable(format) || !isFormat)) || hasFormatRecord(database))
    throw new StoreDamaged(`${path}: its header is damaged`);
  throw new StoreUnusable(`${path} is not a Circlet store of format 5, 6 or 8 (it says ${String(format)})`);
}

/** Writes the format marks. Call it in the transaction that creates the tables. */
export function markStore(database: DatabaseSync): void {
  markFormat(database, FORMATS.plain);
  database.exec(`PRAGMA application_id = ${APPLICATION_ID}`);
}

export function formatOf(database: DatabaseSync): unknown {
  return pragma(database, 'user_version');
}

/** Call it in the transaction that creates or drops the table that makes the difference. */
export function markFormat(database: DatabaseSync, format: number): void {
  const record = withChecksum(Uint8Array.of(format));
  database.prepare("INSERT OR REPLACE INTO meta (name, value) VALUES ('format', ?)").run(record);
  database.exec(`PRAGMA user_version = ${format}`);
}

function isReadable(format: unknown): boolean {
  return Object.values<unknown>(FORMATS).includes(format);
}

export function pragma(database: DatabaseSync, name: string): unknown {
  return Object.values(database.prepare(`PRAGMA ${name}`).get() ?? {})[0];
}

function hasFormatRecord(database: DatabaseSync): boolean {
  try {
    const row = database.prepare("SELECT value FROM meta WHERE name = 'format'").get();
    return isReadable(verifyChecksum(row?.['value'])?.[0]);
  } catch {
    // The table is missing or unreadable. Treat the file as foreign, and leave the decision to an operator.
    return false;
  }
}

function isBitFlip(application: number): boolean {
  const off = (application ^ APPLICATION_ID) >>> 0;
  return off !== 0 && (off & (off - 1)) === 0;
}

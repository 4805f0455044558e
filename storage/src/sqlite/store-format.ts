import type { DatabaseSync } from 'node:sqlite';
import { StoreDamaged, StoreUnusable } from './errors.ts';
import { withChecksum, verifyChecksum } from './integrity/checksum.ts';

/**
 * The format is stored twice: in the file header, which has no checksum, and in a checksummed meta record.
 * Comparing them distinguishes a file of a later version, which must be left alone, from a file with a
 * corrupt header.
 */
const FORMAT = 5;
/**
 * Format 5 plus the `journal` table. A store has it only from its first journaled write until it is closed. A
 * release that would overlook the journal's rows refuses this number.
 */
const FORMAT_WITH_JOURNAL = 6;
const FORMATS_MAX = 1_000;
/** "CRCL": identifies the database as a Circlet store. */
const APPLICATION_ID = 0x4352434c;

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
  // No other application id is one bit away from ours, and format numbers grow by one, so a wild value means
  // corruption.
  const isOurs = application === APPLICATION_ID || isBitFlip(application);
  const isFormat = typeof format === 'number' && format > 0 && format < FORMATS_MAX;
  if ((isOurs && (isReadable(format) || !isFormat)) || hasFormatRecord(database))
    throw new StoreDamaged(`${path}: its header is damaged`);
  throw new StoreUnusable(
    `${path} is not a Circlet store of format ${FORMAT} or ${FORMAT_WITH_JOURNAL} (it says ${String(format)})`,
  );
}

/** Writes the format marks. Call it in the transaction that creates the tables. */
export function markStore(database: DatabaseSync): void {
  markFormat(database, FORMAT);
  database.exec(`PRAGMA application_id = ${APPLICATION_ID}`);
}

export function hasJournal(database: DatabaseSync): boolean {
  return pragma(database, 'user_version') === FORMAT_WITH_JOURNAL;
}

/** Call it in the transaction that creates or drops the journal. */
export function markJournal(database: DatabaseSync, exists: boolean): void {
  markFormat(database, exists ? FORMAT_WITH_JOURNAL : FORMAT);
}

function markFormat(database: DatabaseSync, format: number): void {
  const record = withChecksum(Uint8Array.of(format));
  database.prepare("INSERT OR REPLACE INTO meta (name, value) VALUES ('format', ?)").run(record);
  database.exec(`PRAGMA user_version = ${format}`);
}

function isReadable(format: unknown): boolean {
  return format === FORMAT || format === FORMAT_WITH_JOURNAL;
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

import type { DatabaseSync } from 'node:sqlite';
import { StoreDamaged, StoreUnusable } from './errors.ts';
import { sealed, unsealed } from './integrity/checksum.ts';

/**
 * Whose file it is and of which format stands in its header, which no checksum covers, and once more in a record within:
 * what a later version made is left alone, and what a flipped bit made of ours is damaged.
 */
const FORMAT = 5;
const FORMATS_MAX = 1_000;
/** "CRCL": tells `file` and us whose database this is. */
const APPLICATION_ID = 0x4352434c;

/** Whether the file is new. Asked before anything is changed: it may be somebody else's database. */
export function isNewStore(path: string, database: DatabaseSync): boolean {
  const format = pragma(database, 'user_version');
  const { n: tables } = database.prepare('SELECT count(*) AS n FROM sqlite_schema').get() as { n: number };
  if (format === 0 && tables === 0) return true;
  const application = pragma(database, 'application_id') as number;
  if (format === FORMAT && application === APPLICATION_ID) return false;
  // Nobody else's mark is one bit away from ours, and formats are counted one by one.
  const isOurs = application === APPLICATION_ID || isBitFlip(application);
  const isFormat = typeof format === 'number' && format > 0 && format < FORMATS_MAX;
  if ((isOurs && (format === FORMAT || !isFormat)) || saysSoWithin(database))
    throw new StoreDamaged(`${path}: its header is damaged`);
  throw new StoreUnusable(`${path} is not a Circlet store of format ${FORMAT} (it says ${String(format)})`);
}

/** In the transaction that makes its tables. */
export function markStore(database: DatabaseSync): void {
  const record = sealed(Uint8Array.of(FORMAT));
  database.prepare("INSERT INTO meta (name, value) VALUES ('format', ?)").run(record);
  database.exec(`PRAGMA user_version = ${FORMAT}`);
  database.exec(`PRAGMA application_id = ${APPLICATION_ID}`);
}

export function pragma(database: DatabaseSync, name: string): unknown {
  return Object.values(database.prepare(`PRAGMA ${name}`).get() ?? {})[0];
}

function saysSoWithin(database: DatabaseSync): boolean {
  try {
    const row = database.prepare("SELECT value FROM meta WHERE name = 'format'").get();
    return unsealed(row?.['value'])?.[0] === FORMAT;
  } catch {
    // It has no such table, or it cannot be read: an operator has to look.
    return false;
  }
}

function isBitFlip(application: number): boolean {
  const off = (application ^ APPLICATION_ID) >>> 0;
  return off !== 0 && (off & (off - 1)) === 0;
}

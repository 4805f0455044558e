import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { META_NAMES } from '../core/store/meta-names.ts';
import { StoreDamaged } from '../engines/errors.ts';
import { verifyChecksum, withChecksum } from './integrity/checksum.ts';

/** Lists the names of the records, none of which is ever deleted. Earlier releases add records without listing them. */
const LIST = 'records';

/** The records that the node cannot do without, once it has written them. */
const ESSENTIAL = [
  'disk',
  'topology',
  'epoch_vote',
  'signature',
  'last-reap',
  'origin',
  'sorted',
  'merge_foreign',
  'restored_replicas',
  'only_to_rejoin',
  LIST,
];
/** The readers of the other records cope with a corrupt value, but would take a missing one for never written. */
const KNOWN = [...META_NAMES, LIST, 'format', 'cut', 'room'];

/** The table of named, checksummed records. The caller opens the transaction for a write. */
export class MetaTable {
  private readonly database: DatabaseSync;
  private readonly statementNames: StatementSync;
  private readonly statementRead: StatementSync;
  private readonly statementWrite: StatementSync;

  constructor(database: DatabaseSync) {
    this.database = database;
    // The binding would throw on a corrupt column that has become a large integer.
    this.statementNames = database.prepare("SELECT iif(typeof(name) = 'text', name, '') AS name FROM meta");
    this.statementRead = database.prepare(
      "SELECT name, iif(typeof(value) = 'blob', value, NULL) AS value FROM meta WHERE name = ?",
    );
    this.statementWrite = database.prepare(
      'INSERT INTO meta (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value',
    );
  }

  read(name: string): Uint8Array | 'corrupt' | undefined {
    const row = this.statementRead.get(name);
    if (row === undefined) return undefined;
    // On a page that is out of order, SQLite can return a neighbour.
    if (row['name'] !== name) throw new StoreDamaged('its records are out of order');
    return verifyChecksum(row['value']) ?? 'corrupt';
  }

  write(name: string, value: Uint8Array): void {
    this.statementWrite.run(name, withChecksum(value));
    const listed = this.listed();
    const added = this.names().filter((each) => each !== LIST && !listed.includes(each));
    if (added.length === 0) return;
    this.statementWrite.run(LIST, withChecksum(Buffer.from(JSON.stringify([...listed, ...added]))));
  }

  /** Throws {@link StoreDamaged} if a record has vanished, or an essential one is corrupt. No checksum covers the names. */
  verify(): void {
    const verdict = this.database.prepare('PRAGMA integrity_check(meta)').get()?.['integrity_check'];
    if (verdict !== 'ok') throw new StoreDamaged('its table of records is malformed');
    const names = this.names();
    // A crash can leave a new store with only its format.
    const expected = ['format', ...(names.length > 1 ? ['disk'] : []), ...this.listed()];
    // An unknown name may be that of a later release, unless it is nearly a known one.
    const misspelled = KNOWN.filter((known) => names.some((name) => isMisspelling(name, known)));
    const missing = [...expected, ...misspelled].find((name) => !names.includes(name));
    if (missing !== undefined) throw new StoreDamaged(`the record "${missing}" is missing`);
    if (!names.every((name) => /^[ -~]+$/.test(name)))
      throw new StoreDamaged('the name of a record is damaged');
    for (const name of ESSENTIAL) this.readIntact(name);
  }

  /** Throws {@link StoreDamaged} if the record is corrupt. */
  readIntact(name: string): Uint8Array | undefined {
    const record = this.read(name);
    if (record === 'corrupt') throw new StoreDamaged(`the record "${name}" fails its checksum`);
    return record;
  }

  private names(): string[] {
    return this.statementNames.all().map((row) => String(row['name']));
  }

  private listed(): string[] {
    const record = this.readIntact(LIST);
    return record === undefined ? [] : (JSON.parse(Buffer.from(record).toString()) as string[]);
  }
}

function isMisspelling(name: string, known: string): boolean {
  return (
    name.length === known.length && known.split('').filter((letter, i) => letter !== name[i]).length === 1
  );
}

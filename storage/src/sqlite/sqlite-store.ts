import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import {
  ABSENT,
  CORRUPT,
  type Entry,
  MIRRORED_RECORDS,
  type ScanLimits,
  type Locator,
  type Lookup,
  type ScanResult,
  RING_END,
  type Store,
  type Table,
} from '../core/store/store.ts';
import { type ChainEntry, decodeChain, encodeChain, withEntry, withoutKey } from './chain.ts';
import { asStoreError, isDiskFull, quotaAsFull, StoreDamaged, StoreUnusable, whyUnusable } from './errors.ts';
import { FileSize } from './file-size.ts';
import { MetaMirror, keptOf } from './integrity/meta-mirror.ts';
import { WalWatermark } from './integrity/wal-watermark.ts';
import { BtreeOrderCheck } from './integrity/btree-order-check.ts';
import { sealed, unsealed } from './integrity/checksum.ts';
import { isNewStore, markStore, pragma } from './store-format.ts';
import { StoreLock } from './store-lock.ts';

/**
 * The default engine: one SQLite file in WAL mode, one connection, one thread, `synchronous=FULL`, the plain in-place
 * layout (design/sqlite.md, #4): a table whose rowid is the key's 52-bit prefix and whose one column is a packed blob.
 *
 * A transaction is opened by a turn's first write and not before, so a turn of reads costs no commit.
 */
export interface SqliteOptions {
  /** The database file, or `:memory:`. Its directory is created. */
  readonly path: string;
  /** Page cache, KiB. More of it makes reads of a large store cheaper and the pod bigger. */
  readonly cacheKiB: number;
  /** 16 bytes that name a new store; random unless given. */
  readonly newDisk?: () => Uint8Array;
  /** Pages in the log after which it is brought into the database. */
  readonly checkpointFrames?: number;
}

/** 16 MB of log: rewrites of one page merge, and one checkpoint stalls the thread for some tens of ms at most. */
const CHECKPOINT_FRAMES = 4_000;

export class SqliteStore implements Store {
  readonly disk: string;
  /** Set by the host when a commit found the disk full. */
  readOnly = false;
  private readonly database: DatabaseSync;
  private readonly statements: Record<Table, Statements>;
  private readonly statementBegin: StatementSync;
  private readonly statementCommit: StatementSync;
  private readonly statementRollback: StatementSync;
  private readonly statementNames: StatementSync;
  private readonly statementNamed: StatementSync;
  private readonly statementName: StatementSync;
  private readonly statementUnname: StatementSync;
  private readonly statementReadMeta: StatementSync;
  private readonly statementWriteMeta: StatementSync;
  private readonly statementCount: StatementSync;
  private readonly size: FileSize;
  /** Undefined in memory. */
  private readonly file: string | undefined;
  /** Undefined in memory. */
  private readonly lock: StoreLock | undefined;
  /** Undefined in memory. */
  private readonly logEnd: WalWatermark | undefined;
  /** The log was found cut short, and nothing in the store says so yet. */
  private isCutUntold: boolean;
  /** Undefined in memory. */
  private readonly kept: MetaMirror | undefined;
  private readonly counts: Record<Table, number> = { rows: 0, hints: 0 };
  private readonly countsAtBegin: Record<Table, number> = { rows: 0, hints: 0 };
  /** Rows behind this one are still to be counted. */
  private countedTo = -1;
  private inTransaction = false;
  /**
   * The row that was read last, until something is written: a write asks for the row it replaces right after its caller
   * did, and a read costs as much CPU as a third of the write.
   */
  private lookedUp:
    | { readonly table: Table; readonly prefix: number; readonly chain: readonly ChainEntry[] | 'corrupt' }
    | undefined;

  /** Throws {@link StoreUnusable} when the file is not a store of this version, or somebody else has it open. */
  constructor({
    path,
    cacheKiB,
    newDisk = () => randomBytes(16),
    checkpointFrames = CHECKPOINT_FRAMES,
  }: SqliteOptions) {
    const isFile = path !== ':memory:';
    this.file = isFile ? path : undefined;
    if (isFile) mkdirSync(dirname(path), { recursive: true });
    this.lock = isFile ? new StoreLock(path) : undefined;
    this.isCutUntold = isFile && this.isCut(path);
    this.kept = isFile ? new MetaMirror(keptOf(path)) : undefined;
    this.database = new DatabaseSync(path);
    try {
      // No second connection: 6 system calls fewer for each commit, and nobody can open the file under us.
      this.database.exec('PRAGMA locking_mode = EXCLUSIVE');
      const isNew = isNewStore(path, this.database);
      this.configure(isNew, cacheKiB);
      if (isNew) this.createTables();
      this.statements = { rows: this.prepare('rows'), hints: this.prepare('hints') };
      this.statementBegin = this.database.prepare('BEGIN IMMEDIATE');
      this.statementCommit = this.database.prepare('COMMIT');
      this.statementRollback = this.database.prepare('ROLLBACK');
      this.size = new FileSize(this.database);
      this.statementNames = this.database.prepare(
        'SELECT key, h FROM names WHERE key >= ? AND key < ? ORDER BY key LIMIT ?',
      );
      this.statementNames.setReturnArrays(true);
      this.statementNamed = this.database.prepare('SELECT 1 FROM names WHERE key = ? AND h = ?');
      this.statementName = this.database.prepare('INSERT OR REPLACE INTO names (key, h) VALUES (?, ?)');
      this.statementUnname = this.database.prepare('DELETE FROM names WHERE key = ?');
      this.statementReadMeta = this.database.prepare('SELECT value FROM meta WHERE name = ?');
      this.statementWriteMeta = this.database.prepare(
        'INSERT INTO meta (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value',
      );
      this.statementCount = this.database.prepare(
        `SELECT count(*) AS n, max(h) AS last FROM (SELECT h FROM rows WHERE h > ? AND h < ${RING_END} ORDER BY h LIMIT ?)`,
      );
      this.tryWrite();
      this.disk = this.findDisk(newDisk);
      // After a transaction: only then does `synchronous` tell the truth (invariants.md, section 4).
      this.assertDurable(path);
      this.counts.hints = this.countHints();
      this.countOn(COUNTED_AT_ONCE);
      this.recallRecords();
      this.logEnd = isFile ? new WalWatermark(path, this.database, checkpointFrames) : undefined;
      if (isNew) this.logEnd?.checkIn();
    } catch (error) {
      this.database.close();
      if (isFile && !this.isCutUntold) WalWatermark.closed(path);
      this.lock?.release();
      throw whyUnusable(path, quotaAsFull(error, this.file));
    }
  }

  /** Whether its log was cut short. Throws {@link StoreDamaged} when that has left a mixture. */
  private isCut(path: string): boolean {
    try {
      const log = WalWatermark.examine(path);
      if (log === 'mixed') throw new StoreDamaged(`${path}: its log was cut short while it was brought in`);
      return log === 'cut';
    } catch (error) {
      this.lock?.release();
      throw error;
    }
  }

  get(table: Table, at: Locator): Lookup {
    const chain = this.chain(table, at.prefix);
    if (chain === 'corrupt') return CORRUPT;
    for (const entry of chain)
      if (equalBytes(entry.key, at.key)) return { kind: 'found', value: entry.value };
    return ABSENT;
  }

  /** A row that is small enough is loaded by the same statement, for the `get` that follows. */
  sizeAbove(table: Table, { prefix }: Locator, bytesMax: number): number | undefined {
    const row = this.statements[table].getWithin.get(bytesMax, prefix) as unknown as
      | [number | null, unknown]
      | undefined;
    if (row === undefined) this.checkAround(table, prefix);
    else if (row[0] !== null && row[0] > bytesMax) return row[0];
    this.lookedUp = { table, prefix, chain: row === undefined ? [] : decodeChain(prefix, row[1]) };
    return undefined;
  }

  put(table: Table, at: Locator, value: Uint8Array): void {
    this.ensureTransaction();
    const chain = this.chain(table, at.prefix);
    this.lookedUp = undefined;
    const entry = { key: at.key, value };
    // What was corrupt stays lost; the caller knows, because `get` said so, and marks the new row suspect.
    const next = chain === 'corrupt' || chain.length === 0 ? [entry] : withEntry(chain, entry);
    this.statements[table].put.run(at.prefix, encodeChain(at.prefix, next));
    if (chain !== 'corrupt') this.grow(table, at, next.length - chain.length);
    const isNew = chain === 'corrupt' || next.length > chain.length;
    if (isNew && table === 'rows') this.statementName.run(at.key, at.prefix);
  }

  delete(table: Table, at: Locator): void {
    const chain = this.chain(table, at.prefix);
    if (chain.length === 0) return;
    this.ensureTransaction();
    this.lookedUp = undefined;
    const rest = chain === 'corrupt' ? [] : withoutKey(chain, at.key);
    if (rest.length === 0) this.statements[table].delete.run(at.prefix);
    else this.statements[table].put.run(at.prefix, encodeChain(at.prefix, rest));
    this.grow(table, at, chain === 'corrupt' ? -1 : rest.length - chain.length);
    if (table === 'rows') this.statementUnname.run(at.key);
  }

  scan(table: Table, after: Locator | undefined, limit: number, end = RING_END): readonly Entry[] {
    return this.scanWithin(table, after, { entries: limit, bytes: Number.POSITIVE_INFINITY, end }).entries;
  }

  scanWithin(
    table: Table,
    after: Locator | undefined,
    { entries: limit, bytes, end = RING_END }: ScanLimits,
  ): ScanResult {
    const entries: Entry[] = [];
    let size = 0;
    const isFull = () => entries.length >= limit || size >= bytes;
    let last = (after?.prefix ?? 0) - 1;
    const begun = last;
    this.checkAround(table, begun);
    for (const [prefix, blob] of this.scanned(table, last + 1, end)) {
      // A page whose keys are damaged, or that hangs elsewhere in the tree: SQLite goes by it and says nothing.
      if (!(prefix > last && prefix < end)) throw new StoreDamaged(`${table} out of order`);
      last = prefix;
      const chain = decodeChain(prefix, blob);
      const startsBehind = after !== undefined && prefix === after.prefix;
      if (chain === 'corrupt') {
        // Nothing in it can be told apart, so it is one entry with no key, in front of any real key.
        if (!startsBehind) entries.push({ kind: 'corrupt', at: { prefix, key: NO_KEY } });
        if (isFull()) return { entries, isAll: false };
        continue;
      }
      for (const { key, value } of chain) {
        if (startsBehind && Buffer.compare(key, after.key) <= 0) continue;
        entries.push({ kind: 'found', at: { prefix, key }, value });
        size += value.length;
        if (isFull()) return { entries, isAll: false };
      }
    }
    if (last !== begun) this.checkAround(table, last);
    return { entries, isAll: true };
  }

  /** Row by row: whoever has enough stops, and the rest is not read. With `LIMIT ?` SQLite would plan it anew each time. */
  private scanned(table: Table, first: number, end: number): Iterable<Scanned> {
    return this.statements[table].scan.iterate(first, end) as unknown as Iterable<Scanned>;
  }

  scanKeys(from: Uint8Array, end: Uint8Array, limit: number): readonly Locator[] {
    const found = this.statementNames.all(from, end, limit) as unknown as [Uint8Array, number][];
    return found.map(([key, prefix]) => ({ prefix, key }));
  }

  isIndexed({ key, prefix }: Locator): boolean {
    return this.statementNamed.get(key, prefix) !== undefined;
  }

  reindex({ key, prefix }: Locator): void {
    this.ensureTransaction();
    this.statementName.run(key, prefix);
  }

  count(table: Table): number {
    return this.counts[table];
  }

  bytes(): number {
    if (this.inTransaction) this.size.changed();
    return this.size.bytes;
  }

  readMeta(name: string): Uint8Array | undefined {
    const record = this.record(name);
    if (record === 'corrupt') throw new StoreDamaged(`the record "${name}" fails its checksum`);
    return record;
  }

  readDerived(name: string): Uint8Array | undefined {
    const record = this.record(name);
    return record === 'corrupt' ? undefined : record;
  }

  writeMeta(name: string, value: Uint8Array): void {
    this.ensureTransaction();
    this.statementWriteMeta.run(name, sealed(value));
    if (MIRRORED_RECORDS.includes(name)) this.kept?.put(name, value);
  }

  /** Whether this turn has written anything. */
  get isWriting(): boolean {
    return this.inTransaction;
  }

  begin(): void {
    this.countsAtBegin.rows = this.counts.rows;
    this.countsAtBegin.hints = this.counts.hints;
  }

  commit(): void {
    if (!this.inTransaction) return;
    try {
      this.logEnd?.beforeCommit();
      this.statementCommit.run();
    } catch (error) {
      throw asStoreError(error, this.file);
    }
    this.inTransaction = false;
    this.isCutUntold = false;
    this.size.changed();
    this.begin();
    try {
      // The log has grown, whether or not there is room for the other; and that was agreed to, whether or not there is room for its note.
      try {
        this.logEnd?.committed();
      } finally {
        this.kept?.committed();
      }
    } catch (error) {
      throw asStoreError(error, this.file);
    }
  }

  rollback(): void {
    this.lookedUp = undefined;
    this.size.changed();
    if (this.inTransaction) this.kept?.undo();
    if (this.inTransaction && this.database.isTransaction) this.statementRollback.run();
    this.inTransaction = false;
    Object.assign(this.counts, this.countsAtBegin);
  }

  close(): void {
    if (this.inTransaction) this.rollback();
    // While nothing else says that the log was cut short, the note has to.
    try {
      if (!this.isCutUntold) this.logEnd?.checkIn();
    } catch (error) {
      // Without the note the log is the next life's to bring in.
      if (!isDiskFull(asStoreError(error, this.file))) throw error;
    }
    this.logEnd?.close();
    this.kept?.close();
    this.database.close();
    // SQLite may have brought a log in for which there was no room a moment ago.
    if (this.file !== undefined && !this.isCutUntold) WalWatermark.closed(this.file);
    this.lock?.release();
  }

  /**
   * Counts some more of the rows that were there when the store was opened; false when none is left. SQLite reads all of a large store
   * to count it, which takes minutes. Two keys with one prefix are one row: the count can be low by n^2 / 2^53. Not to be called
   * inside a turn.
   */
  countOn(rows = COUNTED_IN_A_STEP): boolean {
    if (this.countedTo === RING_END) return false;
    const { n, last } = this.statementCount.get(this.countedTo, rows) as { n: number; last: number | null };
    this.counts.rows += n;
    this.countedTo = n < rows || last === null ? RING_END : last;
    this.begin();
    return true;
  }

  get mayHaveLostCommits(): boolean {
    const record = this.record(CUT);
    return this.isCutUntold || (record !== undefined && record.length > 0);
  }

  markRecovered(): void {
    this.writeMeta(CUT, NO_KEY);
  }

  /** Gives some of the space of what was deleted back to the file system, if it is much. Not to be called inside a turn. */
  shrink(): void {
    // Nothing may be committed before what says so.
    if (this.isCutUntold) return;
    try {
      this.logEnd?.beforeCommit();
      const did = this.size.shrink();
      if (did === 'moved') this.logEnd?.committed();
      else if (did === 'cutDue') this.logEnd?.checkIn();
    } catch (error) {
      // Rows are moved by way of the log, which may have no room on a full disk; nor may what is noted of it.
      if (!isDiskFull(asStoreError(error, this.file))) throw error;
    }
  }

  /** Whether the disk takes a write of some size again. Not to be called inside a turn. */
  hasRoom(): boolean {
    this.begin();
    try {
      this.writeMeta('room', new Uint8Array(ROOM_BYTES));
      this.writeMeta('room', NO_KEY);
      this.commit();
      return true;
    } catch (error) {
      this.rollback();
      if (isDiskFull(quotaAsFull(error, this.file))) return false;
      throw error;
    }
  }

  /**
   * The records that are kept twice are the same again: here, when the log was cut short; there, when the last process died between the
   * two. On a full disk that comes with the first commit that there is room for.
   */
  private recallRecords(): void {
    for (const name of MIRRORED_RECORDS) {
      const value = this.isCutUntold ? undefined : this.readMeta(name);
      if (value !== undefined) this.kept?.put(name, value);
    }
    try {
      this.kept?.committed();
      if (!this.isCutUntold) return;
      this.ensureTransaction();
      this.commit();
    } catch (error) {
      this.rollback();
      const why = asStoreError(error, this.file);
      if (!isDiskFull(why)) throw why;
    }
  }

  private record(name: string): Uint8Array | 'corrupt' | undefined {
    const row = this.statementReadMeta.get(name);
    return row === undefined ? undefined : (unsealed(row['value']) ?? 'corrupt');
  }

  private ensureTransaction(): void {
    if (this.inTransaction) return;
    this.statementBegin.run();
    this.inTransaction = true;
    if (!this.isCutUntold) return;
    // With the first commit, which moves the end of the log.
    this.writeMeta(CUT, CUT_SHORT);
    const kept = Object.entries(this.kept?.all ?? {});
    for (const [name, value] of kept) this.writeMeta(name, Buffer.from(value, 'base64'));
  }

  /** The entries of one row; empty when there is none. */
  private chain(table: Table, prefix: number): readonly ChainEntry[] | 'corrupt' {
    const last = this.lookedUp;
    if (last !== undefined && last.table === table && last.prefix === prefix) return last.chain;
    const row = this.statements[table].get.get(prefix) as unknown as [unknown] | undefined;
    if (row === undefined) this.checkAround(table, prefix);
    // A damaged row may hold something other than a blob.
    const chain = row === undefined ? [] : decodeChain(prefix, row[0]);
    this.lookedUp = { table, prefix, chain };
    return chain;
  }

  /** Before it is believed that there is no row at a place, or none up to the next. */
  private checkAround(table: Table, prefix: number): void {
    if (table === 'hints' && this.counts.hints === 0) return;
    if (!this.statements[table].neighbours.areInOrder(prefix))
      throw new StoreDamaged(`${table} out of order`);
  }

  private prepare(table: Table): Statements {
    const get = this.database.prepare(`SELECT d FROM ${table} WHERE h = ?`);
    // As a float: a damaged key can be beyond what a number holds, which the binding would throw for.
    const scan = this.database.prepare(`SELECT h + 0.0, d FROM ${table} WHERE h >= ? AND h < ? ORDER BY h`);
    // SQLite has the length of a blob in the header of its record, and reads none of its overflow pages for it.
    const getWithin = this.database.prepare(
      `SELECT length(d), CASE WHEN length(d) <= ? THEN d END FROM ${table} WHERE h = ?`,
    );
    get.setReturnArrays(true);
    getWithin.setReturnArrays(true);
    scan.setReturnArrays(true);
    return {
      get,
      getWithin,
      scan,
      neighbours: new BtreeOrderCheck(this.database, table),
      put: this.database.prepare(
        `INSERT INTO ${table} (h, d) VALUES (?, ?) ON CONFLICT (h) DO UPDATE SET d = excluded.d`,
      ),
      delete: this.database.prepare(`DELETE FROM ${table} WHERE h = ?`),
    };
  }

  private configure(isNew: boolean, cacheKiB: number): void {
    const { database } = this;
    // A page must hold a packed row of some hundred bytes several times over; it is fixed with the first table.
    if (isNew) database.exec('PRAGMA page_size = 4096');
    // As fixed. Without it a file never becomes smaller; what it costs cannot be measured (design/sqlite.md).
    if (isNew) database.exec('PRAGMA auto_vacuum = INCREMENTAL');
    database.exec('PRAGMA journal_mode = WAL');
    database.exec('PRAGMA synchronous = FULL');
    database.exec(`PRAGMA cache_size = -${cacheKiB}`);
    // `WalWatermark` brings the log in, and says so before and after.
    database.exec('PRAGMA wal_autocheckpoint = 0');
  }

  /** A typo in a pragma is ignored in silence and a reopened file can change its mind: read everything back. */
  private assertDurable(path: string): void {
    const expected = {
      synchronous: 2,
      journal_mode: path === ':memory:' ? 'memory' : 'wal',
      locking_mode: 'exclusive',
    };
    for (const [name, value] of Object.entries(expected)) {
      if (pragma(this.database, name) !== value) {
        throw new StoreUnusable(
          `PRAGMA ${name} is ${String(pragma(this.database, name))} where ${value} is needed`,
        );
      }
    }
  }

  private createTables(): void {
    this.database.exec('BEGIN IMMEDIATE');
    this.database.exec('CREATE TABLE rows (h INTEGER PRIMARY KEY, d BLOB NOT NULL)');
    this.database.exec('CREATE TABLE hints (h INTEGER PRIMARY KEY, d BLOB NOT NULL)');
    // Rows lie in ring order. This is what lists them by their keys: written when a key comes or goes, and not when it changes.
    this.database.exec('CREATE TABLE names (key BLOB PRIMARY KEY, h INTEGER NOT NULL) WITHOUT ROWID');
    this.database.exec('CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID');
    markStore(this.database);
    this.database.exec('COMMIT');
  }

  /** A flipped bit in the header makes a file that SQLite reads, and fails each write to. */
  private tryWrite(): void {
    this.statementBegin.run();
    this.statementWriteMeta.run('room', sealed(NO_KEY));
    this.statementRollback.run();
  }

  private findDisk(newDisk: () => Uint8Array): string {
    const stored = this.readMeta('disk');
    if (stored !== undefined) return Buffer.from(stored).toString('hex');
    const fresh = newDisk();
    this.writeMeta('disk', fresh);
    this.commit();
    return Buffer.from(fresh).toString('hex');
  }

  private countHints(): number {
    return (this.database.prepare('SELECT count(*) AS n FROM hints').get() as { n: number }).n;
  }

  private grow(table: Table, { prefix }: Locator, by: number): void {
    if (table === 'hints' || prefix <= this.countedTo) this.counts[table] += by;
  }
}

interface Statements {
  readonly get: StatementSync;
  readonly getWithin: StatementSync;
  readonly scan: StatementSync;
  readonly neighbours: BtreeOrderCheck;
  readonly put: StatementSync;
  readonly delete: StatementSync;
}

type Scanned = readonly [prefix: number, blob: unknown];

/** Enough for a turn of small writes: a disk with less is still full. */
const ROOM_BYTES = 1024 * 1024;

/** Of a kilobyte each that is a read for every third, and a slow disk takes a millisecond for one. */
const COUNTED_AT_ONCE = 2_000;
const COUNTED_IN_A_STEP = 250;

const NO_KEY = new Uint8Array(0);

/** The record that says that the log was cut short, until all that it had is here again. */
const CUT = 'cut';
const CUT_SHORT = Uint8Array.of(1);

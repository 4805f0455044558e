import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { MIRRORED_RECORDS, type UnsyncedCommit } from '../core/store/store.ts';
import { CheckpointSchedule } from './checkpoint-schedule.ts';
import { StoreDamaged, StoreUnusable } from '../engines/errors.ts';
import { asFailedSync, asStoreError, isDiskFull } from './errors.ts';
import type { FileSize } from './file-size.ts';
import { DeferredSync } from '../engines/durable/deferred-sync.ts';
import { MetaMirror, mirrorPathOf } from '../engines/durable/meta-mirror.ts';
import { walPathOf, WalWatermark } from './integrity/wal-watermark.ts';
import { LogTable } from './log-table.ts';
import { MetaTable } from './meta-table.ts';
import { pragma } from './store-format.ts';
import { WalSync } from './wal-sync.ts';

export interface CommitPathOptions {
  readonly database: DatabaseSync;
  /** Undefined for an in-memory database. */
  readonly file: string | undefined;
  /** The result of {@link SqliteCommitPath.isWalTruncated}. */
  readonly isWalTruncated: boolean;
  /** Called as soon as SQLite has committed, even if `commit` then throws on a full disk. */
  readonly committed: () => void;
}

/**
 * Makes a store's writes durable. It runs the transaction, and keeps three things in step with every commit:
 * the WAL watermark, the mirror of the meta records, and the record that the WAL was once found truncated.
 *
 *     COMMIT, which does not sync  ->  sync the WAL  ->  watermark, checkpoint if due  ->  mirror
 */
export class SqliteCommitPath {
  /** Called with the pages that a checkpoint has written to the database file. */
  onCheckpoint: ((pages: readonly number[]) => void) | undefined;
  private readonly database: DatabaseSync;
  /** Undefined for an in-memory database, as are `walSync`, `watermark` and `mirror`. */
  private readonly file: string | undefined;
  private readonly committed: () => void;
  private readonly meta: MetaTable;
  private readonly log: LogTable;
  private readonly statementBegin: StatementSync;
  private readonly statementCommit: StatementSync;
  private readonly statementRollback: StatementSync;
  private readonly walSync: WalSync | undefined;
  private readonly mirror: MetaMirror | undefined;
  private watermark: WalWatermark | undefined;
  /** The WAL was found truncated, and no committed record in the store says so yet. */
  private isTruncationUnrecorded: boolean;
  private inTransaction = false;
  private readonly syncs = new DeferredSync({
    sync: () => this.walSync?.blocking(),
    syncInBackground: (done) => this.walSync?.inBackground(done),
    afterSync: () => this.afterSync(),
  });

  /**
   * Returns whether the WAL lost commits. Throws {@link StoreDamaged} if that happened during a checkpoint.
   * Call it before SQLite opens the file.
   */
  static isWalTruncated(file: string): boolean {
    const wal = WalWatermark.examine(file);
    if (wal === 'inconsistent') throw new StoreDamaged(`${file}: its WAL was truncated during a checkpoint`);
    return wal === 'truncated';
  }

  /** Sets the pragmas that durability depends on. */
  static configure(database: DatabaseSync): void {
    database.exec('PRAGMA journal_mode = WAL');
    // SQLite then syncs the WAL's header and the checkpoints, and leaves the sync of each commit to us.
    database.exec('PRAGMA synchronous = NORMAL');
    // `WalWatermark` runs the checkpoints, so that it can record their start and end.
    database.exec('PRAGMA wal_autocheckpoint = 0');
  }

  /** The tables must exist. Call {@link start} before the first commit group. */
  constructor({ database, file, isWalTruncated, committed }: CommitPathOptions) {
    this.database = database;
    this.file = file;
    this.committed = committed;
    this.isTruncationUnrecorded = isWalTruncated;
    this.mirror = file === undefined ? undefined : new MetaMirror(mirrorPathOf(file));
    this.meta = new MetaTable(database);
    this.meta.verify();
    this.log = new LogTable(database);
    this.statementBegin = database.prepare('BEGIN IMMEDIATE');
    this.statementCommit = database.prepare('COMMIT');
    this.statementRollback = database.prepare('ROLLBACK');
    this.tryWrite();
    // Checked after a transaction, because only then does `synchronous` report the mode in effect.
    this.assertDurable();
    this.walSync = file === undefined ? undefined : new WalSync(walPathOf(file));
  }

  /** Reconciles the mirror and starts to track the WAL. */
  start(isNew: boolean, checkpointFrames?: number): void {
    this.syncMirror();
    if (this.file === undefined) return;
    this.mirror?.openIfPresent();
    this.watermark = new WalWatermark(
      this.file,
      this.database,
      new CheckpointSchedule(checkpointFrames),
      (pages) => this.onCheckpoint?.(pages),
    );
    if (isNew) this.watermark.checkpoint();
  }

  /** Whether a transaction is open. */
  get isWriting(): boolean {
    return this.inTransaction;
  }

  get isDiskSlow(): boolean {
    return this.syncs.isDiskSlow;
  }

  get mayHaveLostCommits(): boolean {
    const record = this.meta.read(TRUNCATION_RECORD);
    return this.isTruncationUnrecorded || (record !== undefined && record.length > 0);
  }

  /** Whether the watermark is the only evidence of a truncated WAL, so that it must be kept as it is. */
  get isWatermarkEvidence(): boolean {
    return this.isTruncationUnrecorded;
  }

  markRecovered(): void {
    this.writeMeta(TRUNCATION_RECORD, EMPTY);
  }

  /** Throws {@link StoreDamaged} if the record is corrupt. */
  readMeta(name: string): Uint8Array | undefined {
    return this.meta.readIntact(name);
  }

  /** Treats a corrupt record as absent. */
  readDerived(name: string): Uint8Array | undefined {
    const record = this.meta.read(name);
    return record === 'corrupt' ? undefined : record;
  }

  writeMeta(name: string, value: Uint8Array): void {
    this.ensureTransaction();
    this.meta.write(name, value);
    if (MIRRORED_RECORDS.includes(name)) this.mirror?.put(name, value);
  }

  writeLog(index: number, encode: () => Uint8Array): void {
    this.begin();
    this.log.pending.set(index, encode);
  }

  readLog(): readonly (Uint8Array | 'corrupt')[] {
    return this.log.read();
  }

  /** Call it before writing or deleting the row or hint at `prefix`. */
  beforeWrite(prefix: number): void {
    this.begin();
    this.syncs.onEntryWritten(prefix);
  }

  /** Call it before any other write. The commit is then always synced at once. */
  ensureTransaction(): void {
    this.begin();
    this.syncs.onOtherWrite();
  }

  private begin(): void {
    if (this.inTransaction) return;
    this.statementBegin.run();
    this.inTransaction = true;
    if (!this.isTruncationUnrecorded) return;
    // Record the truncation and restore the mirrored records in the first commit, because that commit moves
    // the watermark.
    this.writeMeta(TRUNCATION_RECORD, TRUNCATED);
    const mirrored = Object.entries(this.mirror?.all ?? {});
    for (const [name, value] of mirrored) this.writeMeta(name, Buffer.from(value, 'base64'));
  }

  /** Makes the transaction durable, or throws. */
  commit(): void {
    if (!this.inTransaction) return;
    this.commitToWal();
    this.syncNow();
  }

  /**
   * Commits, and leaves the sync to the caller if only rows and hints were written. Otherwise it acts like
   * `commit`, and returns undefined. Call it again only after that sync has ended.
   */
  commitUnsynced(): UnsyncedCommit | undefined {
    if (!this.inTransaction) return undefined;
    const hasGrown = this.commitToWal();
    const unsynced = this.syncs.onCommit();
    if (hasGrown && unsynced !== undefined) return unsynced;
    this.syncs.sync();
    return undefined;
  }

  /** Returns whether the commit is known to have added frames to the WAL. */
  private commitToWal(): boolean {
    try {
      this.log.flush();
      this.watermark?.beforeCommit();
      this.statementCommit.run();
      this.inTransaction = false;
      this.isTruncationUnrecorded = false;
      this.committed();
    } catch (error) {
      throw asStoreError(error, this.file);
    }
    return this.findCommit();
  }

  private findCommit(): boolean {
    try {
      return this.watermark?.findCommit() === true;
    } catch (error) {
      // The commit is visible and will not be synced, so the process must not go on.
      throw asFailedSync(error);
    }
  }

  /** Makes the commit that has just reached the WAL durable, and any before it. */
  private syncNow(): void {
    this.syncs.onCommit();
    this.syncs.sync();
  }

  private afterSync(): void {
    try {
      // The commit has happened, so the watermark and the mirror must both learn of it, even if one of them
      // hits a full disk.
      try {
        this.watermark?.afterSync();
      } finally {
        this.mirror?.afterCommit();
      }
    } catch (error) {
      throw asStoreError(error, this.file);
    }
  }

  rollback(): void {
    if (!this.inTransaction) return;
    this.mirror?.undo();
    this.log.rolledBack();
    this.syncs.onRollback();
    if (this.database.isTransaction) this.statementRollback.run();
    this.inTransaction = false;
  }

  /** Runs one slice of vacuuming, which commits by itself. Must not be called inside a commit group. */
  shrink(size: FileSize): void {
    // The first commit after a WAL truncation must be the one that records it.
    if (this.isTruncationUnrecorded) return;
    try {
      this.watermark?.beforeCommit();
      const result = size.shrink();
      if (result === 'moved') this.findCommit();
      if (result !== undefined) this.syncNow();
      if (result === 'checkpointDue') this.watermark?.checkpoint();
    } catch (error) {
      // Vacuuming writes to the WAL and the watermark, either of which can fail on a full disk.
      if (!isDiskFull(asStoreError(error, this.file))) throw error;
    }
  }

  /**
   * Checkpoints and empties the WAL, which would corrupt any other file that gets this one's name. Returns false if
   * there is no room for that. Must not be called inside a commit group.
   */
  emptyWal(): boolean {
    return this.checkpoint(true);
  }

  /** Moves every commit into the database file, if there is room. Must not be called inside a commit group. */
  checkpoint(truncates = false): boolean {
    try {
      this.syncs.sync();
      if (this.isWatermarkEvidence || this.watermark?.checkpoint() !== true) return false;
      if (truncates) this.database.exec('PRAGMA wal_checkpoint(TRUNCATE)');
      return true;
    } catch (error) {
      if (!isDiskFull(asStoreError(error, this.file))) throw error;
      return false;
    }
  }

  /** Checkpoints the WAL and closes the database. */
  close(): void {
    try {
      this.syncs.sync();
      if (!this.isWatermarkEvidence) this.watermark?.checkpoint();
    } catch (error) {
      // On a full disk, leave the checkpoint to the next boot.
      if (!isDiskFull(asStoreError(error, this.file))) throw error;
    }
    this.closeSideFiles();
    this.database.close();
    // On closing, SQLite may have completed a checkpoint for which there was no space a moment ago.
    if (this.file !== undefined && !this.isWatermarkEvidence) WalWatermark.afterClose(this.file);
  }

  /** Closes every file but the database, and writes nothing. */
  closeSideFiles(): void {
    this.syncs.close();
    this.walSync?.close();
    this.watermark?.close();
    this.mirror?.close();
  }

  /**
   * Brings the store and its mirror into agreement. After a WAL truncation the mirror is copied into the
   * store. Otherwise the store is copied into the mirror, in case the last process died between writing the
   * two. On a full disk, this is deferred to the first commit that succeeds.
   */
  private syncMirror(): void {
    for (const name of MIRRORED_RECORDS) {
      const value = this.isTruncationUnrecorded ? undefined : this.readMeta(name);
      if (value !== undefined) this.mirror?.put(name, value);
    }
    try {
      this.mirror?.afterCommit();
      if (!this.isTruncationUnrecorded) return;
      this.ensureTransaction();
      this.commit();
    } catch (error) {
      this.rollback();
      const cause = asStoreError(error, this.file);
      if (!isDiskFull(cause)) throw cause;
    }
  }

  /** Fails early if a flipped header bit has made the file readable but not writable. */
  private tryWrite(): void {
    this.statementBegin.run();
    this.meta.write('room', EMPTY);
    this.statementRollback.run();
  }

  /**
   * Reads the pragmas back, because SQLite ignores a misspelled pragma and a reopened file can revert a
   * setting.
   */
  private assertDurable(): void {
    const expected = {
      synchronous: 1,
      journal_mode: this.file === undefined ? 'memory' : 'wal',
      locking_mode: 'exclusive',
    };
    for (const [name, value] of Object.entries(expected)) {
      const actual = pragma(this.database, name);
      if (actual !== value)
        throw new StoreUnusable(`PRAGMA ${name} is ${String(actual)} where ${value} is needed`);
    }
  }
}

const EMPTY = new Uint8Array(0);

/**
 * The meta record that marks a truncated WAL. It stays set until the lost commits have been recovered from
 * peers.
 */
const TRUNCATION_RECORD = 'cut';
const TRUNCATED = Uint8Array.of(1);

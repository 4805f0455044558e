import type { MetaName } from '@circlet/storage/core/store/meta-names.ts';
import {
  CORRUPT,
  type Entry,
  type ScanLimits,
  type Locator,
  type Lookup,
  RING_END,
  type ScanResult,
  type SpaceUse,
  type Store,
  type Table,
  type UnsyncedCommit,
} from '@circlet/storage/core/store/store.ts';
import type { ScanStops } from '@circlet/storage/core/store/scan-stops.ts';
import { flipped } from '@circlet/shared/testing/corruption.ts';
import { assert } from '@circlet/shared/assert.ts';
import { equalBytes, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Filler } from './filler.ts';
import type { StoreUse } from './store-use.ts';

/** An observer of the changes in each commit, called once they are durable. */
export interface StoreWatch {
  /** `value` is undefined when the entry was deleted. */
  changed(table: Table, at: Locator, value: Uint8Array | undefined): void;
  recorded(name: string, value: Uint8Array): void;
}

/**
 * An error shaped like those of the SQLite binding. Its name marks it as injected, so that it is not mistaken
 * for a bug.
 */
export class InjectedError extends Error {
  override name = 'InjectedError';
  readonly errcode: number;

  constructor(message: string, errcode: number) {
    super(message);
    this.errcode = errcode;
  }
}

const IOERR = 10;
const FULL = 13;
/** The share of a disk that each use may fill. */
const SHARES: Readonly<Record<SpaceUse, number>> = { values: 7 / 8, copies: 15 / 16, deletes: 31 / 32 };

/**
 * Wraps a storage engine to inject full disks, failed commits and corrupt entries, and to report what was
 * committed.
 */
export class FaultyStore implements Store {
  /** Simulates a disk without even a reserve: reads work, but a transaction that writes cannot commit. */
  isFull = false;
  /** The first use for which the disk has room, whatever it holds. Like `capacity`, it lasts through restarts. */
  room: SpaceUse;
  /** The bytes of the disk. A commit that leaves more in the store fails. */
  capacity: number;
  /** Makes the next writing commit throw, after keeping or losing its data. Applies once. */
  commitFails: 'kept' | 'lost' | undefined;
  /**
   * Whether the power failed during the last commit. The observer has not seen that commit, and it may or may
   * not have survived.
   */
  isTorn = false;
  /** Set while the node handles an event. Checks and tests read between events, for free and without the filler. */
  event: { readonly use: StoreUse; readonly filler: Filler | undefined } | undefined;
  /** If set, scans end among deleted entries, as on RocksDB. */
  stops: ScanStops | undefined;
  private readonly engine: Store;
  private readonly watch: StoreWatch | undefined;
  /** Entries that fail their checksum, even after the store is reopened. */
  readonly corrupted: Set<string>;
  private writes: { readonly table: Table; readonly at: Locator; readonly value: Uint8Array | undefined }[] =
    [];
  /** The transaction's meta writes. `after` is the number of table writes that preceded each. */
  private meta: { readonly name: string; readonly value: Uint8Array; readonly after: number }[] = [];
  /** The commit that is not durable yet. The observer has not seen its writes. */
  private unsynced: { readonly commit: UnsyncedCommit; readonly writes: FaultyStore['writes'] } | undefined;
  /** Whether the open transaction has read an entry of that commit. */
  private hasReadUnsynced = false;
  /** The writes of a torn commit. */
  private torn: typeof this.writes = [];

  constructor(engine: Store, watch?: StoreWatch, previous?: FaultyStore) {
    this.engine = engine;
    // A memory disk gives every process the same engine, but a new process has not met a full disk yet.
    this.readOnly = false;
    // Corrupt entries are quarantined together with their file.
    this.corrupted = previous?.disk === engine.disk ? previous.corrupted : new Set();
    this.watch = watch;
    this.room = previous?.room ?? 'values';
    this.capacity = previous?.capacity ?? Number.POSITIVE_INFINITY;
    for (const { table, at, value } of previous?.torn ?? []) {
      const found = engine.get(table, at);
      const isWritten =
        found.kind === 'found' ? value !== undefined && equalBytes(found.value, value) : value === undefined;
      if (isWritten) this.corrupted.delete(entryId(table, at));
    }
  }

  get disk(): string {
    return this.engine.disk;
  }

  get readOnly(): boolean {
    return this.engine.readOnly;
  }

  set readOnly(isReadOnly: boolean) {
    (this.engine as { readOnly: boolean }).readOnly = isReadOnly;
  }

  hasRoomFor(use: SpaceUse): boolean {
    return !this.readOnly && SHARES[use] >= SHARES[this.room] && !this.exceeds(SHARES[use]);
  }

  private exceeds(share: number): boolean {
    return Number.isFinite(this.capacity) && this.bytes() > share * this.capacity;
  }

  get(table: Table, at: Locator): Lookup {
    this.hasReadUnsynced ||= this.unsynced?.writes.some((write) => write.at.prefix === at.prefix) === true;
    this.event?.use.addGet(table, at);
    const value = this.fillerOf(table)?.valueAt(at);
    if (value !== undefined) return { kind: 'found', value };
    const lookup = this.engine.get(table, at);
    // WAL truncation may have removed the entry, and then there is nothing left to be corrupt.
    return lookup.kind === 'found' && this.isCorrupt(table, at) ? CORRUPT : lookup;
  }

  sizeAbove(table: Table, at: Locator, bytesMax: number): number | undefined {
    return this.engine.sizeAbove(table, at, bytesMax);
  }

  put(table: Table, at: Locator, value: Uint8Array): void {
    this.writes.push({ table, at, value: value.slice() });
    this.event?.use.writes.push({ table, at });
    this.engine.put(table, at, value);
  }

  delete(table: Table, at: Locator): void {
    this.writes.push({ table, at, value: undefined });
    this.event?.use.writes.push({ table, at });
    this.engine.delete(table, at);
    this.stops?.onDelete(table, at, 1);
    if (table === 'rows') this.stops?.onDelete('keys', at, 1);
  }

  scan(table: Table, after: Locator | undefined, limit: number, end = RING_END): readonly Entry[] {
    return this.scanPastStops(table, after, { entries: limit, bytes: Number.POSITIVE_INFINITY, end }).entries;
  }

  scanWithin(table: Table, after: Locator | undefined, limits: ScanLimits): ScanResult {
    const scan = (bounded: ScanLimits) => this.scanPastStops(table, after, bounded);
    return this.stops?.scanWithin(table, after, limits, scan) ?? scan(limits);
  }

  stopInKeys(from: Uint8Array, end: Uint8Array, reverse: boolean): Uint8Array | undefined {
    return this.stops?.inKeys(from, end, reverse);
  }

  private scanPastStops(table: Table, after: Locator | undefined, limits: ScanLimits): ScanResult {
    const { entries, isAll } =
      this.fillerOf(table)?.scanWithin(this.engine, after, limits) ??
      this.engine.scanWithin(table, after, limits);
    this.event?.use.addScan({ table, after, limits, entries });
    return { entries: this.markCorrupt(table, entries), isAll };
  }

  scanKeys(from: Uint8Array, end: Uint8Array, limit: number, reverse = false): readonly Locator[] {
    return this.countKeys(this.engine.scanKeys(from, end, limit, reverse));
  }

  isIndexed(at: Locator): boolean {
    return this.fillerOf('rows')?.valueAt(at) !== undefined || this.engine.isIndexed(at);
  }

  reindex(at: Locator): void {
    this.engine.reindex(at);
  }

  indexIntent(at: Locator, hasIntent: boolean): void {
    this.engine.indexIntent(at, hasIntent);
  }

  indexedIntents(): readonly Uint8Array[] {
    return this.countKeys(this.engine.indexedIntents());
  }

  count(table: Table): number {
    return this.engine.count(table) + (this.fillerOf(table)?.rows ?? 0);
  }

  bytes(): number {
    return this.engine.bytes();
  }

  readMeta(name: string): Uint8Array | undefined {
    return this.engine.readMeta(name);
  }

  readDerived(name: string): Uint8Array | undefined {
    return this.engine.readDerived(name);
  }

  writeMeta(name: MetaName, value: Uint8Array): void {
    this.meta.push({ name, value: value.slice(), after: this.writes.length });
    this.engine.writeMeta(name, value);
  }

  writeLog(index: number, encode: () => Uint8Array): void {
    this.engine.writeLog(index, encode);
  }

  readLog(): readonly (Uint8Array | 'corrupt')[] {
    return this.engine.readLog();
  }

  get mayHaveLostCommits(): boolean {
    return this.engine.mayHaveLostCommits;
  }

  markRecovered(): void {
    this.engine.markRecovered();
  }

  begin(): void {
    this.hasReadUnsynced = false;
    this.resetTransaction();
    this.engine.begin();
  }

  commit(): void {
    this.beforeCommit();
    this.engine.commit();
    this.report();
  }

  /** Commits through `commit`, which may leave the sync to a later call of `sync`. */
  commitUnsynced(commit: () => UnsyncedCommit | undefined): UnsyncedCommit | undefined {
    this.beforeCommit();
    const unsynced = commit();
    if (unsynced === undefined) this.report();
    else this.unsynced = { commit: unsynced, writes: this.writes };
    this.resetTransaction();
    return unsynced;
  }

  get uncommittedEntries(): number {
    return this.writes.length;
  }

  get isUnsynced(): boolean {
    return this.unsynced !== undefined;
  }

  /** Makes the unsynced commit durable, if there is one. */
  sync(): void {
    const { unsynced } = this;
    if (unsynced === undefined) return;
    this.unsynced = undefined;
    unsynced.commit.sync();
    for (const { table, at, value } of unsynced.writes) {
      this.corrupted.delete(entryId(table, at));
      this.watch?.changed(table, at, value);
    }
  }

  /** Throws the injected faults, and checks that the commit group has shown nothing that is not durable. */
  private beforeCommit(): void {
    assert(!this.hasReadUnsynced, 'a commit group reads no entry of an unsynced commit');
    const wrote = this.writes.length > 0 || this.meta.length > 0;
    if (wrote && (this.isFull || this.exceeds(1)))
      throw new InjectedError('injected: database or disk is full', FULL);
    if (wrote && this.commitFails !== undefined) {
      const how = this.commitFails;
      this.commitFails = undefined;
      if (how === 'kept') this.commit();
      throw new InjectedError('injected: disk I/O error', IOERR);
    }
  }

  /**
   * Commits just before a simulated power failure. Whether the commit overwrote a corrupt entry is decided
   * when the store is reopened.
   */
  commitUnobserved(): void {
    this.engine.commit();
    this.isTorn = true;
    this.torn = this.writes;
    this.resetTransaction();
  }

  rollback(): void {
    this.resetTransaction();
    this.engine.rollback();
  }

  close(): void {
    this.engine.close();
  }

  /** Makes the entry fail its checksum until it is overwritten. Returns false if there is no such entry. */
  corrupt(table: Table, at: Locator): boolean {
    this.sync();
    if (this.engine.get(table, at).kind !== 'found') return false;
    this.corrupted.add(entryId(table, at));
    return true;
  }

  /** Flips the last bit of an entry, which belongs to its last value, and gives the entry a sound checksum. */
  damageValue(table: Table, at: Locator): void {
    this.sync();
    const found = this.engine.get(table, at);
    assert(found.kind === 'found', 'the entry to damage exists');
    this.engine.begin();
    this.engine.put(table, at, flipped(found.value, -1));
    this.engine.commit();
  }

  private fillerOf(table: Table): Filler | undefined {
    return table === 'rows' ? this.event?.filler : undefined;
  }

  private countKeys<Key>(keys: readonly Key[]): readonly Key[] {
    if (this.event !== undefined) this.event.use.indexKeys += keys.length;
    return keys;
  }

  /** Reports the transaction, which has become durable together with any commit before it. */
  private report(): void {
    if (this.writes.length > 0) this.sync();
    this.clearOverwritten();
    if (this.watch !== undefined) {
      // Report in write order: a topology determines what the tables may hold from the point where it was
      // written.
      let reported = 0;
      for (const { name, value, after } of this.meta) {
        while (reported < after) this.reportWrite(this.watch, reported++);
        this.watch.recorded(name, value);
      }
      while (reported < this.writes.length) this.reportWrite(this.watch, reported++);
    }
    this.resetTransaction();
  }

  private reportWrite(watch: StoreWatch, index: number): void {
    const entry = this.writes[index];
    if (entry !== undefined) watch.changed(entry.table, entry.at, entry.value);
  }

  /** Marks the entries that this transaction overwrote as intact again. */
  private clearOverwritten(): void {
    if (this.corrupted.size === 0) return;
    for (const { table, at } of this.writes) this.corrupted.delete(entryId(table, at));
  }

  private resetTransaction(): void {
    if (this.writes.length > 0) this.writes = [];
    if (this.meta.length > 0) this.meta = [];
  }

  private markCorrupt(table: Table, entries: readonly Entry[]): readonly Entry[] {
    if (this.corrupted.size === 0) return entries;
    return entries.map((entry) =>
      this.isCorrupt(table, entry.at) ? { kind: 'corrupt', at: entry.at } : entry,
    );
  }

  private isCorrupt(table: Table, at: Locator): boolean {
    if (this.corrupted.size === 0) return false;
    const id = entryId(table, at);
    return this.corrupted.has(id) && !this.writes.some((entry) => entryId(entry.table, entry.at) === id);
  }
}

function entryId(table: Table, { prefix, key }: Locator): string {
  return `${table}/${prefix}/${latin1(key)}`;
}

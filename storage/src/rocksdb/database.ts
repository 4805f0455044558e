import { RocksDatabase, Transaction, versions } from '@harperfast/rocksdb-js';
import { DiskFull, toFailedSync, toOpenError, toStoreError } from './errors.ts';

export const LIBRARY_VERSION = versions['rocksdb-js'];

const MEMTABLE_BYTES = 16 * 1024 * 1024;
/** RocksDB delays the writing thread from 3 unflushed memtables, or 20 files in level 0. */
const BEHIND = { memtables: 2, level0Files: 16 };
const FATAL_SEVERITY = 3;

/** A value in memory that the library reuses at the next read. Only the first `end` bytes count. */
export interface Borrowed {
  readonly bytes: Buffer;
  readonly end: number;
}

export interface KeyRange {
  readonly from: Buffer;
  /** Exclusive. */
  readonly end: Buffer;
  readonly reverse?: boolean;
}

/** The files that hold the data, as RocksDB knows them. */
export interface LiveFiles {
  /** The size of each table file, by its number. */
  readonly tables: ReadonlyMap<number, number>;
  /** The number of the oldest WAL that is still needed. */
  readonly firstWal: number;
}

/** The keys that this process has looked up, which belongs with its count of pages read. A scan looks up its first key. */
export const lookups = { count: 0 };

/**
 * All that Circlet uses of the library: one column family of binary keys and values, and one transaction at a time,
 * which the first write opens. It takes no snapshots. Its errors are those of `errors.ts`.
 */
export class Database {
  readonly isWritable: boolean;
  private readonly database: RocksDatabase;
  private transaction: Transaction | undefined;

  /** Opening for writing creates a missing database, flushes its WAL, and deletes the files that its manifest lacks. */
  constructor(path: string, cacheKiB: number, isWritable: boolean) {
    this.isWritable = isWritable;
    // A process that exits after a failure must not flush what it has in memory.
    RocksDatabase.config({ blockCacheSize: 1024 * cacheKiB, shutdownOnExit: false, occValidation: 'serial' });
    try {
      this.database = RocksDatabase.open(path, {
        readOnly: !isWritable,
        encoding: 'binary',
        keyEncoding: 'binary',
        compression: 'none',
        writeBufferSize: MEMTABLE_BYTES,
        maxWriteBufferNumber: 4,
        // The only writer has no conflicts, for which RocksDB would keep flushed memtables.
        maxWriteBufferSizeToMaintain: 1,
        // One thread flushes, and one compacts.
        parallelismThreads: 2,
        // No request then waits for the index of a file, and deleted files stay readable.
        maxOpenFiles: isWritable ? -1 : 0,
        // Headers only. RocksDB's other lines can contain keys.
        infoLogLevel: 5,
      });
    } catch (error) {
      throw toOpenError(path, error);
    }
  }

  get isWriting(): boolean {
    return this.transaction !== undefined;
  }

  get(key: Buffer): Borrowed | undefined {
    lookups.count++;
    return translated(() => borrowed(this.reader.getBinaryFastSync(key)));
  }

  getMany(keys: Buffer[]): readonly (Buffer | undefined)[] {
    lookups.count += keys.length;
    return translated(() => this.reader.getManyBinarySync(keys));
  }

  /** Reads committed values in Node's thread pool, which leaves their blocks in the cache. */
  async load(keys: Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    lookups.count += keys.length;
    const values = await this.database.getManyBinary(keys);
    // The pages arrive at some time between the two.
    lookups.count += keys.length;
    return values;
  }

  /** Visits the entries in order until `visit` returns false. Returns whether it reached the end of the range. */
  scan({ from, end, reverse = false }: KeyRange, visit: (key: Buffer, value: Buffer) => boolean): boolean {
    if (from.compare(end) >= 0) return true;
    lookups.count++;
    const range = reverse
      ? { start: end, end: from, reverse, exclusiveStart: false, inclusiveEnd: false }
      : { start: from, end };
    const entries = translated(() =>
      (this.reader.getRange(range) as Iterable<{ key: Buffer; value: Buffer }>)[Symbol.iterator](),
    );
    const next = () => entries.next();
    try {
      for (let entry = translated(next); entry.done !== true; entry = translated(next))
        if (!visit(entry.value.key, entry.value.value)) return false;
      return true;
    } finally {
      // An open iterator would keep compacted files on the disk.
      entries.return?.();
    }
  }

  /** Copies the key and the value. */
  put(key: Buffer, value: Uint8Array): void {
    const { writer } = this;
    translated(() => writer.putSync(key, value));
  }

  delete(key: Buffer): void {
    const { writer } = this;
    translated(() => writer.removeSync(key));
  }

  /** Writes the transaction to the WAL, without a sync. */
  commit(): void {
    translated(() => this.transaction?.commitSync());
    this.transaction = undefined;
  }

  rollback(): void {
    this.transaction?.abort();
    this.transaction = undefined;
  }

  sync(): void {
    try {
      this.database.syncWalSync();
    } catch (error) {
      throw toFailedSync(error);
    }
  }

  /** Resolves with the error, if the sync fails. */
  async syncInBackground(): Promise<Error | undefined> {
    return await this.database.syncWal().then(() => undefined, toFailedSync);
  }

  /** Rewrites all files that overlap the range, without what has been overwritten or deleted. */
  async compact({ from, end }: KeyRange): Promise<void> {
    try {
      await this.database.compact({ start: from, end, bottommost: true });
    } catch (error) {
      throw toStoreError(error);
    }
  }

  /** Whether flushes or compactions lag so far that RocksDB will soon make commits wait for them. */
  get isBehind(): boolean {
    return (
      this.property('num-immutable-mem-table') >= BEHIND.memtables ||
      this.property('num-files-at-level0') >= BEHIND.level0Files ||
      this.database.isWriteStalled()
    );
  }

  /** Whether RocksDB refuses writes until it is opened again. It resumes by itself only after some full disks. */
  get hasGivenUp(): boolean {
    return (this.database.getLastError()?.severity ?? 0) >= FATAL_SEVERITY;
  }

  get memtableBytes(): number {
    return this.property('cur-size-all-mem-tables');
  }

  /** The memory that the indexes and filters of the open table files take. */
  get indexBytes(): number {
    return this.property('estimate-table-readers-mem');
  }

  liveFiles(): LiveFiles {
    const lines = this.database.getDBProperty('rocksdb.sstables')?.matchAll(/^ (\d+):(\d+)\[/gm) ?? [];
    const tables = new Map([...lines].map(([, number, bytes]) => [Number(number), Number(bytes)]));
    return { tables, firstWal: this.property('min-log-number-to-keep') };
  }

  levelOf(table: number): number | undefined {
    const levels =
      this.database
        .getDBProperty('rocksdb.sstables')
        ?.split(/^--- level /m)
        .slice(1) ?? [];
    const level = levels.findIndex((text) => text.includes(`\n ${table}:`));
    return level < 0 ? undefined : level;
  }

  /** Flushes the memtables, and abandons a running compaction. */
  close(): void {
    this.rollback();
    translated(() => this.database.close());
  }

  private property(name: string): number {
    return Number(this.database.getDBProperty(`rocksdb.${name}`));
  }

  private get reader(): RocksDatabase | Transaction {
    return this.transaction ?? this.database;
  }

  private get writer(): Transaction {
    if (!this.isWritable) throw new DiskFull('the disk was full when the store was opened');
    this.transaction ??= new Transaction(this.database.store, { disableSnapshot: true });
    return this.transaction;
  }
}

/** All databases of a process share one cache. */
export function resizeCache(cacheKiB: number): void {
  RocksDatabase.config({ blockCacheSize: 1024 * cacheKiB });
}

function borrowed(result: (Buffer & { end?: number }) | number | undefined): Borrowed | undefined {
  return typeof result === 'object' ? { bytes: result, end: result.end ?? result.length } : undefined;
}

function translated<T>(call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw toStoreError(error);
  }
}

import { statfsSync } from 'node:fs';
import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { HostJobName } from '../core/background/job.ts';
import { PAGES_PER_WRITE } from '../core/background/budget.ts';
import type { UnsyncedCommit } from '../core/store/store.ts';
import { isDiskFull, isFatalStoreError, quotaAsFull } from '../sqlite/errors.ts';
import { blockBytes } from '../sqlite/disk-space.ts';
import { openOrQuarantine, markIfCorrupt } from '../sqlite/integrity/quarantine.ts';
import { walPathOf } from '../sqlite/integrity/wal-watermark.ts';
import { TIGHT_SLICE_PAGES } from '../sqlite/file-size.ts';
import { OpenFiles } from '../sqlite/open-files.ts';
import { PageFile } from '../sqlite/prefetch/page-file.ts';
import { RowPages } from '../sqlite/prefetch/row-pages.ts';
import { RowPrefetch } from '../sqlite/prefetch/row-prefetch.ts';
import { Reserve, type VolumeSpace } from '../sqlite/reserve.ts';
import { PAGE_BYTES, SqliteStore } from '../sqlite/sqlite-store.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { type Engine, type OpenEngine, StoreMissing } from './engine.ts';
import type { HostSlices } from './host-slices.ts';

export interface SqliteEngineOptions {
  readonly dataDir: string;
  readonly cacheKiB: number;
}

/** How often an engine tries to write again after a write has found no space, and how much. */
const FULL_RETRY_MS = 5_000;
const RETRY_BYTES = 128 * 1024;
/** 4 MiB of rows. */
const REPACKS_PER_SECOND = 64;
const UNKNOWN_SPACE: VolumeSpace = {
  totalBytes: Number.POSITIVE_INFINITY,
  freeBytes: Number.POSITIVE_INFINITY,
};
/** The pages to vacuum, and the changes to apply to the key index. Neither is urgent, so transfers keep their rate. */
const UPKEEP_PER_SECOND = 256;
/** How often pending changes of the key index are applied, if there are too few to start that by themselves. */
const TIDY_EVERY_SECONDS = 3_600;
const SYNCS_PER_CHECKPOINT = 4;
const MISSING_ADVICE =
  'The node refuses writes. Do not stop it before you have saved its data: see "Deleted files" in docs/operations/recovery.md.';

/**
 * Returns the default engine: one SQLite file in `dataDir`. Opening it throws `StoreUnusable` if the file is
 * not a Circlet store or is in use.
 */
export function sqliteEngine(options: SqliteEngineOptions): OpenEngine {
  return (log) => new SqliteEngine(options, log);
}

class SqliteEngine implements Engine {
  readonly name = 'sqlite';
  readonly store: SqliteStore;
  readonly prefetch: RowPrefetch;
  /** The system counts what the process reads past the page cache, in blocks of 512 bytes. */
  readonly disk = {
    reads: (): number => (process.resourceUsage().fsRead * 512) / PAGE_BYTES,
    checkpointWrites: 0,
  };
  isStoreMissing = false;
  private readonly pageFile: PageFile;
  private readonly reserve: Reserve;
  private readonly files: OpenFiles;
  private readonly dataDir: string;
  private readonly path: string;
  private readonly log: (entry: LogEvent) => void;
  private intervals: readonly NodeJS.Timeout[] = [];
  private isStopped = false;

  constructor({ dataDir, cacheKiB }: SqliteEngineOptions, log: (entry: LogEvent) => void) {
    const path = join(dataDir, STORE_FILE);
    this.dataDir = dataDir;
    this.path = path;
    this.log = log;
    this.store = openOrQuarantine(
      path,
      () => new SqliteStore({ path, cacheKiB }),
      (to, reason) => log({ level: 'alarm', event: 'store_set_aside', fields: { to, reason } }),
    );
    this.pageFile = new PageFile(path, PAGE_BYTES);
    this.files = new OpenFiles([path, walPathOf(path)]);
    const pages = new RowPages(this.pageFile, this.store.rootOfRows, (1024 * cacheKiB) / PAGE_BYTES);
    this.store.commits.onCheckpoint = (written) => {
      pages.forget(written);
      const writes = new Set(written.map((page) => Math.floor(page / PAGES_PER_WRITE)));
      this.disk.checkpointWrites += writes.size + SYNCS_PER_CHECKPOINT;
    };
    this.prefetch = new RowPrefetch(pages, this.store.slowReads);
    this.store.reserve = this.reserve = new Reserve(this.store, path);
    this.measureRoom();
  }

  get isDiskSlow(): boolean {
    return this.store.commits.isDiskSlow;
  }

  get isWriting(): boolean {
    return this.store.isWriting;
  }

  commit(mayDefer: boolean): UnsyncedCommit | undefined {
    // An operator may be copying the file.
    if (this.isStoreMissing) throw new StoreMissing('the store refuses writes');
    const { commits } = this.store;
    const { isDue } = this.reserve;
    const unsynced = mayDefer && !isDue && commits.isDiskSlow ? commits.commitUnsynced() : undefined;
    if (unsynced === undefined) {
      commits.commit();
      this.confirmFiles();
      if (isDue) this.measureRoom();
      return undefined;
    }
    return {
      prefixes: unsynced.prefixes,
      sync: () => {
        unsynced.sync();
        this.confirmFiles();
      },
      syncInBackground: (done) =>
        unsynced.syncInBackground((error) => done(error ?? errorOf(() => this.confirmFiles()))),
    };
  }

  availableBytes(): number | undefined {
    const space = this.volumeSpace();
    return space === UNKNOWN_SPACE ? undefined : space.freeBytes;
  }

  private volumeSpace(): VolumeSpace {
    if (this.isStoreMissing) return UNKNOWN_SPACE;
    try {
      const stats = statfsSync(this.dataDir);
      // Some file systems, such as ramfs, report no size.
      if (stats.blocks === 0) return UNKNOWN_SPACE;
      return { totalBytes: blockBytes(stats) * stats.blocks, freeBytes: blockBytes(stats) * stats.bavail };
    } catch (error) {
      // The next check of the files raises the alarm.
      if (this.files.findMissing() !== undefined) return UNKNOWN_SPACE;
      throw error;
    }
  }

  isFatal(thrown: unknown): boolean {
    // A large commit group spills to disk before its commit, so any statement can hit the quota.
    const error = quotaAsFull(thrown, this.path);
    if (isDiskFull(error)) {
      this.store.readOnly = true;
      this.reserve.onFailedWrite(this.volumeSpace());
    }
    return isFatalStoreError(error);
  }

  isDiskFull(error: unknown): boolean {
    return isDiskFull(quotaAsFull(error, this.path));
  }

  onFatalError(error: unknown): void {
    // A step of maintenance would commit the transaction that has just failed.
    this.isStopped = true;
    // The marker would condemn whichever store has this one's path.
    if (this.files.findMissing() === undefined) markIfCorrupt(this.path, error);
  }

  startMaintenance(slices: HostSlices, fatal: (error: unknown) => void): void {
    const every = (ms: number, task: () => void) =>
      setInterval(() => {
        try {
          task();
        } catch (error) {
          fatal(error);
        }
      }, ms).unref();
    const { store } = this;
    const run = async (
      name: HostJobName,
      quota: number,
      isDue: () => boolean,
      step: (rows: number) => void,
      sliceMax = quota,
    ) => {
      for (let left = quota; left > 0 && !slices.isWaiting(name) && isDue(); ) {
        const { rows } = await slices.next(name, name === 'row_count' ? store.countedShare : undefined);
        if (this.isStopped || !isDue()) return;
        const slice = Math.min(rows, left, sliceMax);
        step(slice);
        left -= slice;
        if (this.reserve.isDue) this.measureRoom();
      }
    };
    let seconds = 0;
    this.intervals = [
      every(FULL_RETRY_MS, () => this.probeSpace()),
      every(1_000, () => {
        this.checkFiles();
        this.measureRoom();
        seconds++;
        if (seconds % TIDY_EVERY_SECONDS === 0) store.tidyNames(true, 1);
        run(
          'key_index',
          UPKEEP_PER_SECOND,
          () => store.isTidying,
          (names) => store.tidyNames(false, names),
        ).catch(fatal);
        run(
          'vacuum',
          UPKEEP_PER_SECOND,
          // Whatever has filled the volume could take the pages that a full store needs.
          () => store.hasRoomFor('values') && store.canShrink,
          (pages) => store.shrink(pages),
          store.size.isSpaceNeeded ? TIGHT_SLICE_PAGES : UPKEEP_PER_SECOND,
        ).catch(fatal);
        run(
          'vacuum',
          REPACKS_PER_SECOND,
          () => this.reserve.isNearlyFull && store.canRepack,
          () => store.repack(),
          1,
        ).catch(fatal);
      }),
    ];
    run(
      'row_count',
      Number.POSITIVE_INFINITY,
      () => store.countedShare < 1,
      (rows) => store.countMoreRows(rows),
    ).catch(fatal);
  }

  /** Closing the store checkpoints its WAL. */
  close(): void {
    for (const timer of this.intervals) clearInterval(timer);
    this.isStopped = true;
    try {
      // A WAL that stays behind would be replayed over a copy of the store.
      this.store.close(this.files.findMissing() !== undefined);
    } catch (error) {
      // Finishing the key index can be the first work to meet a corrupt page.
      this.onFatalError(error);
      throw error;
    } finally {
      this.pageFile.close();
      this.reserve.close();
    }
  }

  /** Runs after the sync, so that no write is acknowledged once the files have gone. */
  private confirmFiles(): void {
    this.checkFiles();
    if (this.isStoreMissing)
      throw new StoreMissing('the commit is in a file that the next start will not find');
  }

  /** Refuses writes while the files are away from their paths. Must not be called inside a commit group. */
  private checkFiles(): void {
    const reason = this.files.findMissing();
    const isMissing = reason !== undefined;
    if (isMissing === this.isStoreMissing) return;
    this.isStoreMissing = isMissing;
    this.store.readOnly = isMissing;
    if (!isMissing) return this.log({ level: 'info', event: 'store_found' });
    const copy = this.store.commits.emptyWal() && { copyFrom: this.pageFile.lastingPath };
    this.log({ level: 'alarm', event: 'store_missing', fields: { reason, ...copy, advice: MISSING_ADVICE } });
  }

  private probeSpace(): void {
    const { store } = this;
    if (this.isStoreMissing || this.isStopped) return;
    this.reserve.probeQuota();
    if (store.readOnly && store.canWrite(RETRY_BYTES)) store.readOnly = false;
    this.measureRoom();
  }

  private measureRoom(): void {
    if (this.isStoreMissing || this.isStopped) return;
    const wasFull = this.reserve.isFull;
    this.reserve.measure(() => this.volumeSpace());
    if (this.reserve.isFull === wasFull) return;
    this.log(wasFull ? { level: 'info', event: 'disk_has_room' } : { level: 'alarm', event: 'disk_full' });
  }
}

function errorOf(work: () => void): unknown {
  try {
    work();
    return undefined;
  } catch (error) {
    return error;
  }
}

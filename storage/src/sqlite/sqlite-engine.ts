import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { PAGES_PER_WRITE } from '../core/background/budget.ts';
import type { HostJobName } from '../core/background/job.ts';
import type { UnsyncedCommit } from '../core/store/store.ts';
import { DiskGuard } from '../engines/durable/disk-guard.ts';
import type { EngineOptions } from '../engines/durable/durable-engine.ts';
import { OpenFiles } from '../engines/durable/open-files.ts';
import { markDamage } from '../engines/durable/damage.ts';
import { quarantinedIn } from '../engines/durable/quarantine.ts';
import { Reserve } from '../engines/durable/reserve.ts';
import { RowPrefetch } from '../engines/durable/row-prefetch.ts';
import { pagesRead } from '../engines/durable/slow-reads.ts';
import type { Engine, OpenEngine } from '../engines/engine.ts';
import type { HostSlices } from '../engines/host-slices.ts';
import { isCorruption, isDiskFull, isFatalStoreError, quotaAsFull } from './errors.ts';
import { TIGHT_SLICE_PAGES } from './file-size.ts';
import { walPathOf } from './integrity/wal-watermark.ts';
import { PageFile } from './prefetch/page-file.ts';
import { RowPages } from './prefetch/row-pages.ts';
import { PAGE_BYTES, SqliteStore } from './sqlite-store.ts';
import { STORE_FILE } from './store-file.ts';
import { spaceOf } from './store-space.ts';

/** 4 MiB of rows. */
const REPACKS_PER_SECOND = 64;
/** The pages to vacuum, and the changes to apply to the key index. Neither is urgent, so transfers keep their rate. */
const UPKEEP_PER_SECOND = 256;
/** How often pending changes of the key index are applied, if there are too few to start that by themselves. */
const TIDY_EVERY_SECONDS = 3_600;
const SYNCS_PER_CHECKPOINT = 4;

/**
 * Returns the default engine: one SQLite file in `dataDir`. Opening it throws `StoreUnusable` if the file is
 * not a Circlet store or is in use.
 */
export function sqliteEngine(options: EngineOptions): OpenEngine {
  return (log) => new SqliteEngine(options, log);
}

class SqliteEngine implements Engine {
  readonly name = 'sqlite';
  readonly store: SqliteStore;
  readonly prefetch: RowPrefetch;
  readonly disk = { reads: pagesRead, checkpointWrites: 0 };
  readonly quarantined: readonly string[];
  private readonly pageFile: PageFile;
  private readonly reserve: Reserve;
  private readonly files: OpenFiles;
  private readonly guard: DiskGuard;
  private readonly path: string;

  constructor({ dataDir, cacheKiB }: EngineOptions, log: (entry: LogEvent) => void) {
    const path = join(dataDir, STORE_FILE);
    this.path = path;
    this.store = new SqliteStore({ path, cacheKiB });
    this.quarantined = quarantinedIn(dataDir);
    this.pageFile = new PageFile(path, PAGE_BYTES);
    this.files = new OpenFiles([path, walPathOf(path)]);
    const cachePages = (): number => (1024 * this.store.cache.kiB) / PAGE_BYTES;
    const pages = new RowPages(this.pageFile, this.store.rootOfRows, cachePages);
    this.store.commits.onCheckpoint = (written) => {
      pages.forget(written);
      const writes = new Set(written.map((page) => Math.floor(page / PAGES_PER_WRITE)));
      this.disk.checkpointWrites += writes.size + SYNCS_PER_CHECKPOINT;
    };
    this.prefetch = new RowPrefetch(pages, this.store.slowReads);
    this.store.reserve = this.reserve = new Reserve(this.store, spaceOf(this.store, path), path);
    this.guard = new DiskGuard({
      dataDir,
      store: this.store,
      reserve: this.reserve,
      files: this.files,
      prepareCopy: () => (this.store.commits.emptyWal() ? this.pageFile.lastingPath : undefined),
      log,
    });
    this.guard.measureRoom();
  }

  get isDiskSlow(): boolean {
    return this.store.commits.isDiskSlow;
  }

  get isWriting(): boolean {
    return this.store.isWriting;
  }

  get isStoreMissing(): boolean {
    return this.guard.isStoreMissing;
  }

  commit(mayDefer: boolean): UnsyncedCommit | undefined {
    return this.guard.commit(this.store.commits, mayDefer);
  }

  availableBytes(): number | undefined {
    return this.guard.availableBytes();
  }

  isFatal(thrown: unknown): boolean {
    // A large commit group spills to disk before its commit, so any statement can hit the quota.
    const error = quotaAsFull(thrown, this.path);
    if (isDiskFull(error)) this.guard.onDiskFull();
    return isFatalStoreError(error);
  }

  isDiskFull(error: unknown): boolean {
    return isDiskFull(quotaAsFull(error, this.path));
  }

  onFatalError(error: unknown): void {
    // A step of maintenance would commit the transaction that has just failed.
    this.guard.isStopped = true;
    // The marker would condemn whichever store has this one's path.
    if (this.files.findMissing() === undefined && isCorruption(error)) markDamage(this.path, error);
  }

  startMaintenance(slices: HostSlices, fatal: (error: unknown) => void): void {
    const { store } = this;
    const run = async (
      name: HostJobName,
      quota: number,
      isDue: () => boolean,
      step: (rows: number) => void,
      sliceMax = quota,
    ) => {
      for (let left = quota; left > 0 && !slices.isWaiting(name) && isDue();) {
        const { rows } = await slices.next(name, name === 'row_count' ? store.countedShare : undefined);
        if (this.guard.isStopped || !isDue()) return;
        const slice = Math.min(rows, left, sliceMax);
        step(slice);
        left -= slice;
        if (this.reserve.isDue) this.guard.measureRoom();
      }
    };
    const countRows = () =>
      void run(
        'row_count',
        Number.POSITIVE_INFINITY,
        () => store.isCounting,
        (rows) => store.countMoreRows(rows),
      ).catch(fatal);
    let seconds = 0;
    this.guard.start(fatal, () => {
      seconds++;
      countRows();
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
    });
    countRows();
  }

  /** Closing the store checkpoints its WAL. */
  close(): void {
    this.guard.stop();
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
}

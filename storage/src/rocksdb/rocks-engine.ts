import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Prefetch } from '@circlet/shared/host/ports.ts';
import { isListRequest } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import type { UnsyncedCommit } from '../core/store/store.ts';
import { DiskGuard } from '../engines/durable/disk-guard.ts';
import type { EngineOptions } from '../engines/durable/durable-engine.ts';
import { markDamage } from '../engines/durable/damage.ts';
import { quarantinedIn } from '../engines/durable/quarantine.ts';
import { Reserve } from '../engines/durable/reserve.ts';
import { RowPrefetch } from '../engines/durable/row-prefetch.ts';
import { pagesRead } from '../engines/durable/slow-reads.ts';
import type { Engine, OpenEngine } from '../engines/engine.ts';
import { StoreMissing } from '../engines/errors.ts';
import type { HostSlices } from '../engines/host-slices.ts';
import { lookups, resizeCache } from './database.ts';
import { DiskReads } from './disk-reads.ts';
import { DiskFull, isCorruption, isFatal } from './errors.ts';
import { Purger } from './purger.ts';
import { RocksStore } from './rocks-store.ts';
import { RocksRowLoader } from './row-loader.ts';
import { StoreDirectory } from './store-directory.ts';
import { ROCKSDB_FILES } from './store-files.ts';

/** A cloud's volume counts this much of a sequential write as one operation. */
const BLOCKS_PER_WRITE = 512;
/** Far less than it takes to fill a memtable. */
const STALL_CHECK_MS = 10;
const SAVE_STOPS_SECONDS = 10;

/** Returns the engine that keeps a RocksDB directory in `dataDir`. */
export function rocksEngine(options: EngineOptions): OpenEngine {
  return (log) => new RocksEngine(options, log);
}

class RocksEngine implements Engine {
  readonly name = 'rocksdb';
  readonly store: RocksStore;
  readonly prefetch: Prefetch;
  readonly disk: NonNullable<Engine['disk']>;
  readonly quarantined: readonly string[];
  private readonly cacheBeside: EngineOptions['cacheBeside'];
  private readonly path: string;
  private readonly files: StoreDirectory;
  private readonly reserve: Reserve;
  private readonly guard: DiskGuard;
  private stall = { isStalled: false, checkedMs: Number.NEGATIVE_INFINITY };

  constructor({ dataDir, cacheKiB, cacheBeside }: EngineOptions, log: (entry: LogEvent) => void) {
    const path = join(dataDir, ROCKSDB_FILES.name);
    this.path = path;
    this.cacheBeside = cacheBeside;
    const store = new RocksStore({ path, cacheKiB });
    this.quarantined = quarantinedIn(dataDir);
    this.store = store;
    this.files = new StoreDirectory(store, path);
    store.reserve = this.reserve = new Reserve(store, this.files, path);
    const { files, reserve } = this;
    // A store that was opened on a full disk does not keep all of its table files open.
    const prepareCopy = () => (store.database.isWritable ? `/proc/${process.pid}/fd` : undefined);
    this.guard = new DiskGuard({ dataDir, store, reserve, files, prepareCopy, log });
    const isStalled = () => this.isStalled();
    this.prefetch = refusingWrites(isStalled, new RowPrefetch(new RocksRowLoader(store), store.slowReads));
    const reads = new DiskReads();
    this.disk = {
      reads: () => reads.count(pagesRead(), lookups.count),
      isStalled,
      get checkpointWrites() {
        return process.resourceUsage().fsWrite / BLOCKS_PER_WRITE;
      },
    };
    this.guard.measureRoom();
    // That has given up the ballast, if the disk is full.
    if (store.readOnly) this.guard.probeSpace();
  }

  get isDiskSlow(): boolean {
    return this.store.commits.isDiskSlow;
  }

  get isWriting(): boolean {
    return this.store.commits.isWriting;
  }

  get isStoreMissing(): boolean {
    return this.guard.isStoreMissing;
  }

  commit(mayDefer: boolean): UnsyncedCommit | undefined {
    try {
      return this.guard.commit(this.store.commits, mayDefer);
    } catch (error) {
      // Without its directory RocksDB cannot create files, and an exit would destroy the data.
      if (!isFatal(error) || this.files.findMissing() === undefined) throw error;
      this.guard.checkFiles();
      throw new StoreMissing('RocksDB cannot write without its files', { cause: error });
    }
  }

  /** Leaves out the room for compactions. The store would otherwise be full before any alert on free space fires. */
  availableBytes(): number | undefined {
    const freeBytes = this.guard.isStopped ? undefined : this.guard.availableBytes();
    return freeBytes === undefined ? undefined : Math.max(0, freeBytes - this.files.growthBytes());
  }

  isFatal(error: unknown): boolean {
    if (error instanceof DiskFull) this.guard.onDiskFull();
    return isFatal(error);
  }

  isDiskFull(error: unknown): boolean {
    return error instanceof DiskFull;
  }

  onFatalError(error: unknown): void {
    this.guard.isStopped = true;
    // The marker would condemn whichever store has this one's path.
    if (this.files.findMissing() === undefined && isCorruption(error)) markDamage(this.path, error);
  }

  startMaintenance(slices: HostSlices, fatal: (error: unknown) => void): void {
    const purger = new Purger(this.store, this.files, this.reserve, this.guard);
    let seconds = 0;
    this.guard.start(fatal, () => {
      purger.runIfDue(slices).catch(fatal);
      this.fitCache();
      seconds++;
      if (seconds % SAVE_STOPS_SECONDS === 0 && !this.isStoreMissing) this.store.stopsFile.save();
    });
  }

  close(): void {
    this.guard.stop();
    const isMissing = this.files.findMissing() !== undefined;
    try {
      this.store.close(isMissing);
    } catch (error) {
      if (!isMissing && isCorruption(error)) markDamage(this.path, error);
      throw error;
    } finally {
      this.files.close();
      this.reserve.close();
    }
  }

  /** The indexes and filters of all table files are in memory, outside the cache, which therefore gives way to them. */
  private fitCache(): void {
    if (this.cacheBeside !== undefined && !this.guard.isStopped)
      resizeCache(this.cacheBeside(this.store.database.indexBytes / 1024));
  }

  /** Whether further writes could make the thread wait for a flush or a compaction. A read-only store refuses them itself. */
  private isStalled(): boolean {
    const nowMs = performance.now();
    if (nowMs - this.stall.checkedMs >= STALL_CHECK_MS) {
      const isStalled = !this.guard.isStopped && !this.store.readOnly && this.store.database.isBehind;
      this.stall = { isStalled, checkedMs: nowMs };
    }
    return this.stall.isStalled;
  }
}

/** The host refuses as `busy` what the prefetch does not admit, and the client gets 429. */
function refusingWrites(isStalled: () => boolean, rows: Prefetch): Prefetch {
  return {
    get isActive() {
      return rows.isActive || isStalled();
    },
    admit: (request, release) =>
      (request.kind === 'read' || isListRequest(request) || !isStalled()) && rows.admit(request, release),
    releaseAll: () => rows.releaseAll(),
  };
}

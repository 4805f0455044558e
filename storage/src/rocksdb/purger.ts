import { RING_END } from '../core/store/store.ts';
import type { DiskGuard } from '../engines/durable/disk-guard.ts';
import type { Reserve } from '../engines/durable/reserve.ts';
import type { HostSlices } from '../engines/host-slices.ts';
import { BUDGET } from '../core/background/budget.ts';
import { DiskFull } from './errors.ts';
import { boundKey, rangeOf } from './keys.ts';
import type { RocksStore } from './rocks-store.ts';
import type { StoreDirectory } from './store-directory.ts';

/** Each step also merges the upper levels, which span the whole ring, so smaller steps would multiply the work. */
const STEP_BYTES = 4 * 1024 ** 3;
/** What a nearly full store must stand to gain. */
const STALE_BYTES_MIN = 128 * 1024;
/** RocksDB's own flushes leave about this much that is outdated. */
const WASTE_BYTES_MIN = 16 * 1024 ** 2;
/** Deleted entries slow the scans down, until a compaction drops them. */
const DELETED = { entriesMin: 10_000, share: 0.02 };

/**
 * Rewrites the whole store, so that what has been deleted or overwritten leaves the disk. By itself, RocksDB can keep
 * that for a month. A purge is due after each reap round, once many entries have been removed, and when the files waste
 * more space than the live data takes or the volume has left. It goes round the ring in steps, rests between them, and goes
 * on after a restart.
 */
export class Purger {
  private readonly store: RocksStore;
  private readonly files: StoreDirectory;
  private readonly reserve: Reserve;
  private readonly guard: DiskGuard;
  private isRunning = false;
  private restsUntilMs = 0;

  constructor(store: RocksStore, files: StoreDirectory, reserve: Reserve, guard: DiskGuard) {
    this.store = store;
    this.files = files;
    this.reserve = reserve;
    this.guard = guard;
  }

  /** Runs the next step, if one is due. Must not be called inside a commit group. */
  async runIfDue(slices: HostSlices): Promise<void> {
    if (this.isRunning || !this.mayWrite || performance.now() < this.restsUntilMs) return;
    if (this.record.purgeFrom === RING_END && this.hasMuchToGain) this.store.purge();
    if (this.record.purgeFrom === RING_END) return;
    this.isRunning = true;
    await slices.next('vacuum', this.record.purgeFrom / RING_END);
    const beganMs = performance.now();
    try {
      if (this.mayWrite) await this.step();
    } catch (error) {
      // Closing the store abandons the step. It is tried again once the files or the room are back.
      if (!this.guard.isStopped) this.guard.checkFiles();
      if (this.mayWrite && !(error instanceof DiskFull)) throw error;
    }
    this.restsUntilMs = beganMs + (performance.now() - beganMs) / BUDGET.routineShare;
    this.isRunning = false;
  }

  private async step(): Promise<void> {
    const { purgeFrom, bytes } = this.record;
    const requests = this.store.purgeRequests;
    const to = Math.min(RING_END, purgeFrom + Math.ceil((RING_END * STEP_BYTES) / Math.max(1, bytes)));
    // The last step takes the other tables along, which are far smaller.
    const end = to === RING_END ? rangeOf('commits').end : boundKey('rows', to);
    const { stops } = this.store.stopsFile;
    const { rows, hints, keys } = stops.saved;
    await this.store.database.compact({ from: boundKey('rows', purgeFrom), end });
    const purged = rows.filter(({ at }) => at.prefix >= purgeFrom && at.prefix < to);
    stops.forget(to === RING_END ? { rows: purged, hints, keys } : { rows: purged, hints: [], keys: [] });
    // The next commit saves the position.
    if (this.store.purgeRequests === requests) this.record.purgeFrom = to;
  }

  private get hasMuchToGain(): boolean {
    const { rows, hints, bytes, staleBytes, deletedEntries } = this.record;
    // RocksDB's compactions remove stale bytes too, and files can be larger than their content without any.
    const wasteBytes = Math.min(staleBytes, this.files.dataBytes - bytes);
    return (
      wasteBytes >= Math.max(WASTE_BYTES_MIN, Math.min(bytes, this.reserve.roomBytes)) ||
      (this.reserve.isNearlyFull && staleBytes >= STALE_BYTES_MIN) ||
      deletedEntries >= Math.max(DELETED.entriesMin, DELETED.share * (rows + hints))
    );
  }

  private get mayWrite(): boolean {
    return !this.guard.isStopped && !this.store.readOnly;
  }

  private get record(): RocksStore['commits']['record'] {
    return this.store.commits.record;
  }
}

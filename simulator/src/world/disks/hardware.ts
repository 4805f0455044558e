import type { Volume } from '@circlet/storage/core/background/budget.ts';
import { type Locator, RING_END } from '@circlet/storage/core/store/store.ts';
import type { StoreUse } from './store-use.ts';

export interface HardwareOptions {
  readonly iops: number;
  /** How long the sync of a commit takes. As in production, slow syncs run in the background. */
  readonly syncMs: number;
  /** How long a read takes that misses the cache. 0 means that the store fits in memory. */
  readonly readMs: number;
  /** The speed of the thread. At 1, the prices follow docs/performance.md. */
  readonly core: number;
  /** The number of keys that the ring stands for. It decides which rows share a page, and the size of the cache. */
  readonly keys: number;
}

const CPU_MS = {
  request: 0.1,
  event: 0.02,
  get: 0.015,
  write: 0.08,
  scan: 0.03,
  scanned: 0.012,
  group: 0.04,
  commit: 0.2,
};
/** After so many commits in a row have waited so long for the disk, the engines sync in the background. */
const SLOW_SYNC = { ms: 1, inARow: 8 };
const ROWS_PER_PAGE = 8;
const HINT_PAGES = 1_024;
const CACHED_SHARE = 1 / 20;
const CACHED_PAGES_MAX = 20_000;
/** A changed page is written once, and has a share in the syncs of a checkpoint. */
const WRITES_PER_PAGE = 1.125;
/** A volume that has been idle lets the operations of this much time pass at once. */
const BURST_MS = 50;

/** What a commit group costs. */
export interface GroupCost {
  /** The thread's work, including the reads that block it. */
  readonly threadMs: number;
  /** The further wait for the volume. */
  readonly diskMs: number;
  /** The ring prefixes that the group has written, if the thread need not wait for their sync. */
  readonly unsynced: readonly number[] | undefined;
}

/** The thread, cache and volume of one boot. It turns what a commit group does with its store into time. */
export class Hardware {
  readonly volume: Volume;
  /** How long the open commit group has taken so far. */
  spentMs = 0;
  private readonly options: HardwareOptions;
  private readonly pages: number;
  private reads = 0;
  private writes = 0;
  /** The reads that have blocked the current event. */
  private coldReads = 0;
  private chargedOperations = 0;
  /** When the volume will have finished the charged operations. */
  private idleAtMs = 0;
  private readonly dirty = new Set<number>();
  private readonly prefixes: number[] = [];
  private slowSyncs = SLOW_SYNC.inARow;
  private cache = { newer: new Set<number>(), older: new Set<number>() };

  constructor(options: HardwareOptions) {
    this.options = options;
    this.pages = Math.ceil((options.keys + 1) / ROWS_PER_PAGE);
    this.volume = { iops: options.iops, reads: () => this.reads, writes: () => this.writes };
  }

  /** Reads a row on the thread. */
  read(at: Locator): void {
    if (this.load(at)) this.coldReads++;
  }

  /** Reads the row of a request on another thread, which takes only an operation of the volume. */
  prefetch(at: Locator): void {
    this.load(at);
  }

  /** Charges one event, and returns how many of its reads blocked the thread. */
  endEvent({ gets, scans, writes }: StoreUse, isRequest: boolean): number {
    let cpuMs = isRequest ? CPU_MS.request : CPU_MS.event;
    cpuMs += gets * CPU_MS.get + writes.length * CPU_MS.write;
    for (const { entries } of scans) cpuMs += CPU_MS.scan + entries.length * CPU_MS.scanned;
    for (const { table, at } of writes) {
      this.dirty.add(table === 'rows' ? pageOf(at, this.pages) : -1 - pageOf(at, HINT_PAGES));
      this.prefixes.push(at.prefix);
    }
    const { coldReads } = this;
    this.coldReads = 0;
    this.spentMs += cpuMs / this.options.core + coldReads * this.options.readMs;
    return coldReads;
  }

  /** Ends the commit group that began at `nowMs`. */
  endGroup(nowMs: number): GroupCost {
    const { iops, core, syncMs } = this.options;
    const prefixes = this.prefixes.splice(0);
    const isWrite = prefixes.length > 0;
    const threadMs = this.spentMs + (CPU_MS.group + (isWrite ? CPU_MS.commit : 0)) / core;
    if (isWrite) this.writes += 1 + WRITES_PER_PAGE * this.dirty.size;
    const operations = this.reads + this.writes - this.chargedOperations;
    this.chargedOperations += operations;
    this.idleAtMs = Math.max(this.idleAtMs, nowMs - BURST_MS) + (1000 * operations) / iops;
    this.spentMs = 0;
    this.dirty.clear();
    const diskMs = operations === 0 ? 0 : Math.max(isWrite ? syncMs : 0, this.idleAtMs - nowMs - threadMs);
    const unsynced = isWrite && this.slowSyncs >= SLOW_SYNC.inARow ? prefixes : undefined;
    if (isWrite) this.slowSyncs = diskMs > SLOW_SYNC.ms ? this.slowSyncs + 1 : 0;
    return { threadMs, diskMs, unsynced };
  }

  /** Returns whether the row's page had to come from the volume. */
  private load(at: Locator): boolean {
    const page = pageOf(at, this.pages);
    const { newer, older } = this.cache;
    if (this.options.readMs === 0 || newer.has(page) || older.has(page)) return false;
    this.reads++;
    newer.add(page);
    if (2 * newer.size > Math.min(CACHED_PAGES_MAX, this.pages * CACHED_SHARE))
      this.cache = { newer: new Set(), older: newer };
    return true;
  }
}

const pageOf = ({ prefix }: Locator, pages: number): number => Math.floor((prefix / RING_END) * pages);

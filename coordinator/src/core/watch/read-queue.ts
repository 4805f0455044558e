import { assert } from '@circlet/shared/assert.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { ListResponse } from '../list/page.ts';
import type { Scheduler, Task } from '../flow/scheduler.ts';
import type { KeyRead } from './key-read.ts';
import type { Reads } from './reads.ts';

/** `live` reads serve feeds. `backlog` reads serve one stream that lists its keys or catches up. */
export type ReadPool = 'live' | 'backlog';

interface Caller<Result> {
  /** Work that nobody wants any more is not started. */
  readonly isWanted: () => boolean;
  readonly done: (result: Result | undefined) => void;
}

interface KeyCaller extends Caller<KeyRead> {
  readonly pool: ReadPool;
  readonly reportedBy: string | undefined;
}

interface PageCaller extends Caller<ListResponse> {
  readonly from: Uint8Array;
  readonly end: Uint8Array;
}

interface QueuedKey {
  readonly name: string;
  readonly key: FullKey;
  /** They get the result of the next read that starts. */
  waiting: KeyCaller[];
  isRunning: boolean;
}

/** The reads that run at once in each pool. Separate pools keep a listing from delaying other streams' events. */
const READS_MAX = 64;
const PAGES_MAX = 4;

/**
 * Runs the reads of all watches, a bounded number at a time. It runs one read per key at a time, so results reach
 * every stream in order (rule 34), and all who wait for a key share its next read.
 */
export class ReadQueue implements Task {
  private readonly scheduler: Scheduler;
  private readonly reads: Reads;
  /** The keys that are being read or have waiting callers. */
  private readonly keys = new Map<string, QueuedKey>();
  /** A key is `ready` in the pool of each waiting caller, but never while it is being read. */
  private readonly pools = {
    live: { ready: new Set<QueuedKey>(), running: 0 },
    backlog: { ready: new Set<QueuedKey>(), running: 0 },
  };
  /** The pages of listings that wait until `pagesRunning` is below `PAGES_MAX`. */
  private readonly pages = new Set<PageCaller>();
  private pagesRunning = 0;

  constructor(scheduler: Scheduler, reads: Reads) {
    this.scheduler = scheduler;
    this.reads = reads;
  }

  read(name: string, key: FullKey, caller: KeyCaller): void {
    const queued = this.keys.getOrInsertComputed(name, () => ({ name, key, waiting: [], isRunning: false }));
    queued.waiting.push(caller);
    if (!queued.isRunning) this.pools[caller.pool].ready.add(queued);
    this.scheduler.wake(this);
  }

  /** Whether any watch is reading the key, or waits to. */
  has(name: string): boolean {
    return this.keys.has(name);
  }

  list(caller: PageCaller): void {
    this.pages.add(caller);
    this.scheduler.wake(this);
  }

  advance(): void {
    for (const pool of [this.pools.live, this.pools.backlog]) {
      for (const queued of pool.ready) {
        if (pool.running >= READS_MAX) break;
        this.start(queued, pool);
      }
    }
    for (const caller of this.pages) {
      if (this.pagesRunning >= PAGES_MAX) break;
      this.pages.delete(caller);
      if (!caller.isWanted()) continue;
      this.pagesRunning++;
      this.reads.list(caller.from, caller.end, (page) => {
        this.pagesRunning--;
        this.scheduler.wake(this);
        if (caller.isWanted()) caller.done(page);
      });
    }
  }

  private start(queued: QueuedKey, pool: { running: number }): void {
    assert(!queued.isRunning, 'a key has one read at a time');
    const callers = queued.waiting.filter(({ isWanted }) => isWanted());
    this.pools.live.ready.delete(queued);
    this.pools.backlog.ready.delete(queued);
    if (callers.length === 0) {
      this.keys.delete(queued.name);
      return;
    }
    queued.waiting = [];
    queued.isRunning = true;
    pool.running++;
    const reportedBy = callers.findLast((caller) => caller.reportedBy !== undefined)?.reportedBy;
    this.reads.get(queued.key, reportedBy, (keyRead) => {
      queued.isRunning = false;
      pool.running--;
      for (const caller of queued.waiting) this.pools[caller.pool].ready.add(queued);
      if (queued.waiting.length === 0) this.keys.delete(queued.name);
      for (const caller of callers) if (caller.isWanted()) caller.done(keyRead);
      this.scheduler.wake(this);
    });
  }
}

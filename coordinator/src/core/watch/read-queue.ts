import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { ListResponse } from '../list/page.ts';
import type { Agenda, Task } from './agenda.ts';
import type { Reading } from './reading.ts';
import type { Reads } from './reads.ts';

/** `live` reads serve feeds. `backlog` reads serve one stream that lists its keys or catches up. */
export type Lane = 'live' | 'backlog';

interface Caller<Result> {
  /** Work that nobody wants any more is not started. */
  readonly isWanted: () => boolean;
  readonly done: (result: Result | undefined) => void;
}

interface KeyCaller extends Caller<Reading> {
  readonly lane: Lane;
  readonly notifier: string | undefined;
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

/** The reads that run at once in each lane. Separate lanes keep a listing from delaying other streams' events. */
const READS_MAX = 64;
const PAGES_MAX = 4;

/**
 * Runs the reads of all watches, a bounded number at a time. It runs one read per key at a time, so results reach
 * every stream in order (rule 34), and all who wait for a key share its next read.
 */
export class ReadQueue implements Task {
  private readonly agenda: Agenda;
  private readonly reads: Reads;
  private readonly keys = new Map<string, QueuedKey>();
  private readonly lanes = {
    live: { ready: new Set<QueuedKey>(), running: 0 },
    backlog: { ready: new Set<QueuedKey>(), running: 0 },
  };
  private readonly pages = new Set<PageCaller>();
  private pagesRunning = 0;

  constructor(agenda: Agenda, reads: Reads) {
    this.agenda = agenda;
    this.reads = reads;
  }

  read(name: string, key: FullKey, caller: KeyCaller): void {
    const queued = this.keys.get(name) ?? { name, key, waiting: [], isRunning: false };
    this.keys.set(name, queued);
    queued.waiting.push(caller);
    if (!queued.isRunning) this.lanes[caller.lane].ready.add(queued);
    this.agenda.add(this);
  }

  /** Whether any watch is reading the key, or waits to. */
  has(name: string): boolean {
    return this.keys.has(name);
  }

  list(caller: PageCaller): void {
    this.pages.add(caller);
    this.agenda.add(this);
  }

  advance(): void {
    for (const lane of [this.lanes.live, this.lanes.backlog]) {
      for (const queued of lane.ready) {
        if (lane.running >= READS_MAX) break;
        this.start(queued, lane);
      }
    }
    for (const caller of this.pages) {
      if (this.pagesRunning >= PAGES_MAX) break;
      this.pages.delete(caller);
      if (!caller.isWanted()) continue;
      this.pagesRunning++;
      this.reads.list(caller.from, caller.end, (page) => {
        this.pagesRunning--;
        this.agenda.add(this);
        if (caller.isWanted()) caller.done(page);
      });
    }
  }

  private start(queued: QueuedKey, lane: { running: number }): void {
    const callers = queued.waiting.filter(({ isWanted }) => isWanted());
    this.lanes.live.ready.delete(queued);
    this.lanes.backlog.ready.delete(queued);
    if (callers.length === 0) {
      this.keys.delete(queued.name);
      return;
    }
    queued.waiting = [];
    queued.isRunning = true;
    lane.running++;
    const notifier = callers.findLast((caller) => caller.notifier !== undefined)?.notifier;
    this.reads.get(queued.key, notifier, (reading) => {
      queued.isRunning = false;
      lane.running--;
      for (const caller of queued.waiting) this.lanes[caller.lane].ready.add(queued);
      if (queued.waiting.length === 0) this.keys.delete(queued.name);
      for (const caller of callers) if (caller.isWanted()) caller.done(reading);
      this.agenda.add(this);
    });
  }
}

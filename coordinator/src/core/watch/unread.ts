import { assert } from '@circlet/shared/assert.ts';
import { fromLatin1 } from '@circlet/shared/codec/bytes.ts';
import { type ChangePosition, ORIGIN } from '@circlet/shared/protocol/coordinator-node/changes.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { Scheduler, Task } from '../flow/scheduler.ts';
import { backoffMs } from './backoff.ts';
import type { ReadPool, ReadQueue } from './read-queue.ts';
import type { KeyRead } from './key-read.ts';

export interface UnreadEnv {
  readonly cycle: CoordinatorCycle;
  readonly scheduler: Scheduler;
  readonly readQueue: ReadQueue;
}

/** The feed or stream for which the keys are read. */
interface KeyReader extends Task {
  /** See `Feed`. */
  readonly era: number;
  /** `era` is the one in which the read was requested. */
  onRead(keyRead: KeyRead, era: number): void;
}

/** An owner's report that a key has changed. */
interface KeyReport {
  /** The node's position before it reported the key. */
  readonly since: ChangePosition;
  readonly digest: string;
  /** From then on, the key's event is late. */
  readonly lateMs: number;
}

/** By node. Undefined stands for a listing or an expiry. */
type KeyReports = Map<string | undefined, KeyReport>;

interface Entry {
  readonly name: string;
  /** The reports that the running read answers. It is set exactly while that read runs. */
  inRead: KeyReports | undefined;
  /** The reports that need a further read. It is empty only while a read runs. */
  waiting: KeyReports;
  failures: number;
  retryMs: number;
}

/** With this many keys to read, no owner is asked for more. */
const KEYS_MAX = 512;
/** Keys whose read has failed count only towards this limit, so that they do not hold up the others. */
const FAILED_KEYS_MAX = 16_384;
/** The reads requested at once. The window grows to the maximum while its values fit into `WINDOW_BYTES`. */
const WINDOW_MIN = 4;
const WINDOW_MAX = 32;
const WINDOW_BYTES = 512 * 1024;

/** The keys that a feed or a stream has yet to read, and the positions that they hold back (rule 35). */
export class UnreadKeys {
  /** Once it is set, no further result reaches the reader. */
  isClosed = false;
  private readonly env: UnreadEnv;
  private readonly pool: ReadPool;
  private readonly reader: KeyReader;
  /** All unread keys. Each is in `ready`, in `backingOff` or counted in `running`, and in only one of them. */
  private readonly entries = new Map<string, Entry>();
  /** The keys that wait for room in `window`, oldest first. */
  private readonly ready = new Set<Entry>();
  /** The keys whose last read failed. Each waits for its `retryMs` or for another report. */
  private readonly backingOff = new Set<Entry>();
  /** The number of entries that have `inRead`. */
  private running = 0;
  /** No read starts while this many run. It stays between `WINDOW_MIN` and `WINDOW_MAX`. */
  private window = WINDOW_MIN;

  constructor(env: UnreadEnv, pool: ReadPool, reader: KeyReader) {
    this.env = env;
    this.pool = pool;
    this.reader = reader;
  }

  get isEmpty(): boolean {
    return this.entries.size === 0;
  }

  /** Whether the event for some key is late. */
  get isLate(): boolean {
    const { nowMs } = this.env.cycle;
    for (const { inRead, waiting } of this.entries.values()) {
      for (const { lateMs } of waiting.values()) if (lateMs <= nowMs) return true;
      for (const { lateMs } of inRead?.values() ?? []) if (lateMs <= nowMs) return true;
    }
    return false;
  }

  get hasRoom(): boolean {
    return this.ready.size < KEYS_MAX && this.entries.size < FAILED_KEYS_MAX;
  }

  get isHalfFull(): boolean {
    return this.ready.size >= KEYS_MAX / 2 || this.entries.size >= FAILED_KEYS_MAX / 2;
  }

  has(name: string): boolean {
    return this.entries.has(name);
  }

  /** Adds a key that a node has reported, or without a node one that must be read in any case. */
  add(name: string, node?: string, since = ORIGIN, digest = NO_DIGEST, lateMs = -Infinity): void {
    const entry = this.entries.getOrInsertComputed(name, () => ({
      name,
      inRead: undefined,
      waiting: new Map(),
      failures: 0,
      retryMs: 0,
    }));
    entry.waiting.set(node, { since, lateMs, ...entry.waiting.get(node), digest });
    this.backingOff.delete(entry);
    if (entry.inRead === undefined) this.ready.add(entry);
  }

  /** Returns the earliest position after which the node has reported a key that is still unread. */
  heldAt(node: string | undefined): ChangePosition | undefined {
    let earliest: ChangePosition | undefined;
    for (const { inRead, waiting } of this.entries.values()) {
      const since = (inRead?.get(node) ?? waiting.get(node))?.since;
      if (since !== undefined && since.stamp < (earliest?.stamp ?? Infinity)) earliest = since;
    }
    return earliest;
  }

  /** Queues the failed reads whose wait is over. */
  retry(): void {
    for (const entry of this.backingOff) {
      if (entry.retryMs > this.env.cycle.nowMs) continue;
      this.backingOff.delete(entry);
      this.ready.add(entry);
    }
  }

  startReads(): void {
    const counted = this.ready.size + this.running + this.backingOff.size;
    assert(counted === this.entries.size, 'an unread key is either ready, being read or backing off');
    for (const entry of this.ready) {
      if (this.running >= this.window) return;
      const reports = entry.waiting;
      const { era } = this.reader;
      this.ready.delete(entry);
      this.running++;
      entry.inRead = reports;
      entry.waiting = new Map();
      this.env.readQueue.read(entry.name, fromLatin1(entry.name), {
        pool: this.pool,
        reportedBy: [...reports.keys()].at(-1),
        isWanted: () => !this.isClosed,
        done: (keyRead) => {
          this.running--;
          this.env.scheduler.wake(this.reader);
          if (keyRead === undefined) this.onFailure(entry, reports);
          else this.onRead(entry, keyRead, era);
        },
      });
    }
  }

  close(): void {
    this.isClosed = true;
  }

  private onRead(entry: Entry, keyRead: KeyRead, era: number): void {
    this.reader.onRead(keyRead, era);
    this.window = Math.max(WINDOW_MIN, Math.min(WINDOW_MAX, this.window + 1, WINDOW_BYTES / keyRead.bytes));
    entry.inRead = undefined;
    entry.failures = 0;
    // A report that came during the read needs another one, unless it names the very state that all streams got.
    if (era === this.reader.era)
      for (const [node, { digest }] of entry.waiting)
        if (digest === keyRead.digest) entry.waiting.delete(node);
    if (entry.waiting.size > 0) this.ready.add(entry);
    else this.entries.delete(entry.name);
  }

  private onFailure(entry: Entry, reports: KeyReports): void {
    const { cycle } = this.env;
    cycle.log('debug', 'watch_read_failed');
    entry.inRead = undefined;
    for (const [node, report] of reports) entry.waiting.set(node, report);
    entry.retryMs = cycle.nowMs + backoffMs(entry.failures++);
    this.backingOff.add(entry);
  }
}

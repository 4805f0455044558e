import { fromLatin1 } from '@circlet/shared/codec/bytes.ts';
import { type ChangePosition, ORIGIN } from '@circlet/shared/protocol/changes.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/replica.ts';
import type { Step } from '../step.ts';
import { type Agenda, backoffMs, type Task } from './agenda.ts';
import type { Lane, ReadQueue } from './read-queue.ts';
import type { Reading } from './reading.ts';

export interface UnreadEnv {
  readonly step: Step;
  readonly agenda: Agenda;
  readonly readQueue: ReadQueue;
}

interface Notice {
  /** The node's position before it reported the key. */
  readonly since: ChangePosition;
  readonly digest: string;
  /** From then on, the key's event is late. */
  readonly lateMs: number;
}

/** By node. Undefined stands for a listing or an expiry. */
type Notices = Map<string | undefined, Notice>;

interface Entry {
  readonly name: string;
  /** The notices that the running read answers, and those that came after it was requested. */
  reading: Notices | undefined;
  waiting: Notices;
  failures: number;
  retryMs: number;
}

/** With this many keys to read, nobody is asked for more. */
const KEYS_MAX = 512;
/** Keys whose read has failed count only towards this limit, so that they do not hold up the others. */
const FAILED_KEYS_MAX = 16_384;
/** The reads requested at once. The window grows to the maximum while its values fit into `WINDOW_BYTES`. */
const WINDOW_MIN = 4;
const WINDOW_MAX = 32;
const WINDOW_BYTES = 512 * 1024;

/** The keys that a feed or a stream has yet to read, and the positions that they hold back (rule 35). */
export class UnreadKeys {
  isClosed = false;
  /** A feed raises it when a stream joins or departs from its events. A read belongs to the era of its request. */
  era = 0;
  private readonly env: UnreadEnv;
  private readonly lane: Lane;
  private readonly owner: Task & { onReading(reading: Reading, era: number): void };
  private readonly entries = new Map<string, Entry>();
  private readonly ready = new Set<Entry>();
  private readonly resting = new Set<Entry>();
  private running = 0;
  private window = WINDOW_MIN;

  constructor(env: UnreadEnv, lane: Lane, owner: UnreadKeys['owner']) {
    this.env = env;
    this.lane = lane;
    this.owner = owner;
  }

  get isEmpty(): boolean {
    return this.entries.size === 0;
  }

  /** Whether the event for some key is late. */
  get isLate(): boolean {
    const { nowMs } = this.env.step;
    for (const { reading, waiting } of this.entries.values()) {
      for (const { lateMs } of waiting.values()) if (lateMs <= nowMs) return true;
      for (const { lateMs } of reading?.values() ?? []) if (lateMs <= nowMs) return true;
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
    let entry = this.entries.get(name);
    if (entry === undefined) {
      entry = { name, reading: undefined, waiting: new Map(), failures: 0, retryMs: 0 };
      this.entries.set(name, entry);
    }
    entry.waiting.set(node, { since, lateMs, ...entry.waiting.get(node), digest });
    this.resting.delete(entry);
    if (entry.reading === undefined) this.ready.add(entry);
  }

  /** Returns the earliest position after which the node has reported a key that is still unread. */
  heldAt(node: string | undefined): ChangePosition | undefined {
    let earliest: ChangePosition | undefined;
    for (const { reading, waiting } of this.entries.values()) {
      const since = (reading?.get(node) ?? waiting.get(node))?.since;
      if (since !== undefined && since.stamp < (earliest?.stamp ?? Infinity)) earliest = since;
    }
    return earliest;
  }

  /** Queues the failed reads whose wait is over. */
  retry(): void {
    for (const entry of this.resting) {
      if (entry.retryMs > this.env.step.nowMs) continue;
      this.resting.delete(entry);
      this.ready.add(entry);
    }
  }

  startReads(): void {
    for (const entry of this.ready) {
      if (this.running >= this.window) return;
      const notices = entry.waiting;
      const { era } = this;
      this.ready.delete(entry);
      this.running++;
      entry.reading = notices;
      entry.waiting = new Map();
      this.env.readQueue.read(entry.name, fromLatin1(entry.name), {
        lane: this.lane,
        notifier: [...notices.keys()].at(-1),
        isWanted: () => !this.isClosed,
        done: (reading) => {
          this.running--;
          this.env.agenda.add(this.owner);
          if (reading === undefined) this.onFailure(entry, notices);
          else this.onReading(entry, reading, era);
        },
      });
    }
  }

  close(): void {
    this.isClosed = true;
  }

  private onReading(entry: Entry, reading: Reading, era: number): void {
    this.owner.onReading(reading, era);
    this.window = Math.max(WINDOW_MIN, Math.min(WINDOW_MAX, this.window + 1, WINDOW_BYTES / reading.bytes));
    entry.reading = undefined;
    entry.failures = 0;
    // A notice that came during the read needs another one, unless it names the very state that all streams got.
    if (era === this.era)
      for (const [node, { digest }] of entry.waiting)
        if (digest === reading.digest) entry.waiting.delete(node);
    if (entry.waiting.size > 0) this.ready.add(entry);
    else this.entries.delete(entry.name);
  }

  private onFailure(entry: Entry, notices: Notices): void {
    const { step } = this.env;
    step.log('debug', 'watch_read_failed');
    entry.reading = undefined;
    for (const [node, notice] of notices) entry.waiting.set(node, notice);
    entry.retryMs = step.nowMs + backoffMs(entry.failures++);
    this.resting.add(entry);
  }
}

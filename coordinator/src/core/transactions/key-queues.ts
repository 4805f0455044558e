import { must } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { TRANSACTION_KEYS_MAX } from '@circlet/shared/transaction/limits.ts';
import { QueuePace } from './pace.ts';

/**
 * Whether a transaction may be in a group. It never returns to an earlier state.
 *
 *    mayJoin --a group fails to hold its keys--> missedOnce --again--> runsAlone
 */
export type Grouping = 'mayJoin' | 'missedOnce' | 'runsAlone';

/** A transaction's entry in the queues of all its keys. */
export interface QueueEntry<T> {
  /** Counts up in the order of arrival. */
  readonly number: number;
  /** The keys that it has not left, as binary strings. */
  readonly names: Set<string>;
  /** Those of them that it has only for its followers. */
  borrowed: string[];
  readonly transaction: T;
  grouping: Grouping;
  isRunning: boolean;
  /** Ends its wait, because it has its keys or a group has taken it along. */
  onStart?: () => void;
}

interface KeyQueue<T> {
  running: QueueEntry<T> | undefined;
  /** In order of arrival. */
  readonly waiting: Set<QueueEntry<T>>;
  readonly pace: QueuePace;
}

/** A key is busy if so many wait for it, and at least this share of those that wait for the busiest key of its group. */
const BUSY = { waiting: 3, share: 1 / 4 };

/**
 * Lets one of a coordinator's transactions at a time use a key (rule 54). A transaction gets all its keys at once, so no two
 * can wait for each other.
 *
 * A waiting transaction holds nothing: a later one overtakes it if its own keys are free. Otherwise an order that is far back
 * at a bestseller would hold up all orders of its other items. But a transaction that waits only for those that have
 * overtaken it reserves its keys, or small transactions could starve a large one.
 *
 * A transaction that starts also borrows the free keys of those that wait for it, its followers, so that all can run as a group.
 */
export class KeyQueues<T> {
  /** By key, as a binary string. */
  private readonly queues = new Map<string, KeyQueue<T>>();
  private lastNumber = 0;

  /** Returns how many transactions use the key or wait for it. */
  lengthOf(key: FullKey): number {
    const queue = this.queues.get(latin1(key));
    return queue === undefined ? 0 : queue.waiting.size + Number(queue.running !== undefined);
  }

  waitingFor(key: FullKey): Iterable<QueueEntry<T>> {
    return this.queues.get(latin1(key))?.waiting ?? [];
  }

  /** Returns the pace of the entry's busiest key, if others wait for that. */
  paceOf({ names }: QueueEntry<T>): QueuePace | undefined {
    let busiest: KeyQueue<T> | undefined;
    for (const name of names) {
      const queue = this.queueOf(name);
      if (queue.waiting.size > (busiest?.waiting.size ?? 0)) busiest = queue;
    }
    return busiest?.pace;
  }

  /** The entry is running at once if it can. */
  join(keys: readonly FullKey[], transaction: T, grouping: Grouping): QueueEntry<T> {
    const names = new Set(keys.map((key) => latin1(key)));
    const entry = { number: ++this.lastNumber, names, borrowed: [], transaction, grouping, isRunning: false };
    for (const name of names) {
      const queue = this.queues.get(name) ?? {
        running: undefined,
        waiting: new Set(),
        pace: new QueuePace(),
      };
      queue.waiting.add(entry);
      this.queues.set(name, queue);
    }
    if (this.mayStart(entry)) this.start(entry);
    return entry;
  }

  /** Leaves one key, or by default all. Does nothing for a key that the entry has left before. */
  leave(entry: QueueEntry<T>, key?: FullKey): void {
    this.leaveNames(entry, key === undefined ? [...entry.names] : [latin1(key)]);
  }

  /** Borrows keys for as many followers as the nodes can hold in time, and at least for one. Those that arrived first go first. */
  borrow(leader: QueueEntry<T>): void {
    const pace = this.paceOf(leader);
    if (leader.grouping === 'runsAlone' || pace === undefined) return;
    // The set grows during the loop, so the followers of followers count too.
    for (const held of leader.names)
      for (const entry of this.queueOf(held).waiting) {
        if (entry.grouping === 'runsAlone' || !this.mayStart(entry, leader)) continue;
        const names = [...entry.names].filter((name) => !leader.names.has(name));
        const keysMax = leader.borrowed.length === 0 ? TRANSACTION_KEYS_MAX : pace.keysMax;
        if (leader.names.size + names.length > keysMax) return;
        for (const name of names) {
          leader.names.add(name);
          leader.borrowed.push(name);
          this.queueOf(name).running = leader;
        }
      }
  }

  returnBorrowed(leader: QueueEntry<T>): void {
    this.leaveNames(leader, leader.borrowed.splice(0));
  }

  /**
   * For a leader that waits for another coordinator: returns the borrowed keys, except those that are about as busy as its own.
   * Small groups would form on these, and block the other coordinators' groups.
   */
  returnQuiet(leader: QueueEntry<T>): void {
    const lengthAt = (name: string): number => this.queues.get(name)?.waiting.size ?? 0;
    const busy = Math.max(BUSY.waiting, ...Array.from(leader.names, (name) => BUSY.share * lengthAt(name)));
    const quiet = leader.borrowed.filter((name) => lengthAt(name) < busy);
    leader.borrowed = leader.borrowed.filter((name) => !quiet.includes(name));
    this.leaveNames(leader, quiet);
  }

  /** Returns the entries that can be members of a group and wait only for this one, in order of arrival. */
  followersOf(leader: QueueEntry<T>): readonly QueueEntry<T>[] {
    const waiting = new Set([...leader.names].flatMap((name) => [...this.queueOf(name).waiting]));
    return [...waiting]
      .filter(
        ({ grouping, names }) =>
          grouping !== 'runsAlone' && [...names].every((name) => leader.names.has(name)),
      )
      .toSorted((a, b) => a.number - b.number);
  }

  /** Ends the wait of a follower that a group has run. */
  takeAlong(follower: QueueEntry<T>): void {
    this.leave(follower);
    follower.onStart?.();
  }

  private leaveNames(entry: QueueEntry<T>, all: readonly string[]): void {
    const names = all.filter((name) => entry.names.delete(name));
    for (const name of names) {
      const queue = this.queueOf(name);
      if (queue.running === entry) queue.running = undefined;
      else queue.waiting.delete(entry);
    }
    // The oldest goes first, because it borrows what the others would need to start.
    const firstAt = (name: string): number => this.queueOf(name).waiting.values().next().value?.number ?? 0;
    for (const name of names.toSorted((a, b) => firstAt(a) - firstAt(b))) this.passOn(name);
  }

  private passOn(name: string): void {
    const { running, waiting } = this.queueOf(name);
    if (running !== undefined) return;
    if (waiting.size === 0) this.queues.delete(name);
    for (const entry of waiting) if (this.mayStart(entry)) return this.start(entry);
  }

  /** The keys of `leader` count as free. */
  private mayStart(entry: QueueEntry<T>, leader?: QueueEntry<T>): boolean {
    return [...entry.names].every((name) => {
      const { running, waiting } = this.queueOf(name);
      if (running !== undefined) return running === leader;
      const [first = entry] = waiting;
      return first === entry || !this.hasReserved(first);
    });
  }

  private hasReserved(entry: QueueEntry<T>): boolean {
    return [...entry.names].every((name) => {
      const { running, waiting } = this.queueOf(name);
      const [first] = waiting;
      return first === entry && (running?.number ?? Infinity) > entry.number;
    });
  }

  private start(entry: QueueEntry<T>): void {
    for (const name of entry.names) {
      const queue = this.queueOf(name);
      queue.waiting.delete(entry);
      queue.running = entry;
    }
    entry.isRunning = true;
    this.borrow(entry);
    entry.onStart?.();
  }

  private queueOf(name: string): KeyQueue<T> {
    return must(this.queues.get(name), 'an entry is in the queues of its keys');
  }
}

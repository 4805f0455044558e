import { assert } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Changed, ChangePosition } from '@circlet/shared/protocol/coordinator-node/changes.ts';
import { HEARTBEAT_RETRY_MS } from '../cluster/node-view.ts';
import type { Task } from '../flow/scheduler.ts';
import { LAG_MS, type ResetReason, type WatchRange } from './contract.ts';
import { nameOf } from './cursor.ts';
import { Expiries } from './expiries.ts';
import type { OwnerSet } from './owner-set.ts';
import type { KeyRead } from './key-read.ts';
import type { Reads } from './reads.ts';
import { type PollListener, Poller, type PollerEnv } from './poller.ts';
import { type UnreadEnv, UnreadKeys } from './unread.ts';

export interface FeedEnv extends PollerEnv, UnreadEnv {
  readonly clusterKey: SipKey;
  readonly reads: Pick<Reads, 'atMs'>;
  /** The open feeds, by the name of their range. */
  readonly feeds: Map<string, Feed>;
}

/** What a feed needs of a `Stream`. */
export interface JoinedStream extends Task {
  /** The stream has told its client that it is current, and waits for nothing but reads. */
  readonly isSteady: boolean;
  onFeedRead(keyRead: KeyRead): void;
  /** The feed has ended, and its positions are worthless. */
  onFeedLost(reason: ResetReason): void;
}

/** Invariant: `joined <= inStep <= Feed.era`. */
interface StreamEras {
  /** The era that began when the stream joined. It gets no result of an earlier read. */
  readonly joined: number;
  /** The stream has every event that the feed has sent for a read of this era or a later one. */
  inStep: number;
}

/** The keys whose last event a feed remembers. It needs one only until the slowest owner has reported that write. */
const REMEMBERED_MAX = 1_024;

/**
 * Follows the owners of a range from the present on, reads the keys that they report, and hands each result to all
 * streams of that range. It never waits for a stream, and no client's cursor affects it.
 *
 * The feed saves work by assuming that every stream has its last event for a key. An **era** is a period in which that
 * holds. A new one begins when a stream joins, or reads for itself a state other than the one that the feed sent. Each
 * read belongs to the era in which it was requested (rules 34 and 35).
 *
 * For example, the feed requests a read in era 1, and a client that has seen a newer value through another coordinator
 * joins in era 2. The result may be older than that value, so the new stream does not get it.
 */
export class Feed implements PollListener {
  readonly range: WatchRange;
  /** A change of the owners ends the feed, so this never changes. */
  readonly ownerSet: OwnerSet;
  /** There is one poller for each node of `ownerSet`. */
  readonly pollers: ReadonlyMap<string, Poller>;
  readonly unread: UnreadKeys;
  /** The cursor of the streams that have caught up, kept until the feed advances. */
  cursor: string | undefined;
  /** Whether the event for some key was late when the feed last advanced. */
  isLate = false;
  /** The current era. It only grows, and only the feed changes it. */
  era = 0;
  private readonly name: string;
  private readonly env: FeedEnv;
  /** The feed closes for good when its last stream leaves. */
  private readonly streams = new Map<JoinedStream, StreamEras>();
  /** The last event for each of at most `REMEMBERED_MAX` keys, oldest first, with the era of its read. */
  private readonly sent = new Map<string, Pick<KeyRead, 'digest' | 'version'> & { readonly era: number }>();
  private readonly expiries = new Expiries();
  /** When the last expiry timer fires. The feed sets no other before then. */
  private timerMs = -Infinity;

  constructor(env: FeedEnv, range: WatchRange, ownerSet: OwnerSet) {
    this.env = env;
    this.range = range;
    this.ownerSet = ownerSet;
    this.pollers = new Map(ownerSet.nodes.map((node) => [node, new Poller(env, this, node, undefined)]));
    this.unread = new UnreadKeys(env, 'live', this);
    this.name = nameOf(range);
    env.feeds.set(this.name, this);
    env.scheduler.wake(this);
  }

  /** Adds a stream, which must itself fetch all that the owners have reported so far. */
  join(stream: JoinedStream): void {
    const joined = ++this.era;
    this.streams.set(stream, { joined, inStep: joined });
  }

  leave(stream: JoinedStream): void {
    this.streams.delete(stream);
    if (this.streams.size === 0) this.close();
  }

  /** The events for all of the node's changes up to this position have gone to the streams. */
  positionOf(node: string): ChangePosition | undefined {
    return this.unread.heldAt(node) ?? this.pollers.get(node)?.position;
  }

  advance(): void {
    if (this.streams.size === 0) return;
    assert(this.env.feeds.get(this.name) === this, 'a range has one open feed');
    this.cursor = undefined;
    this.checkExpiry();
    this.isLate = this.unread.isLate;
    this.unread.startReads();
    for (const poller of this.pollers.values()) poller.advance(this.unread.hasRoom);
    for (const stream of this.streams.keys()) if (!stream.isSteady) this.env.scheduler.wake(stream);
  }

  onKeys(node: string, since: ChangePosition, keys: Changed['keys'], lateMs: number): void {
    const { unread, env } = this;
    for (const { key, digest } of keys) {
      const name = latin1(key);
      const last = this.sent.get(name);
      const isSent = last?.digest === digest && last.era === this.era;
      // A stream's own read may yet end with an older state.
      if (!isSent || unread.has(name) || env.readQueue.has(name))
        unread.add(name, node, since, digest, lateMs);
    }
  }

  onOutdated(reason: ResetReason): void {
    const streams = [...this.streams.keys()];
    this.close();
    for (const stream of streams) stream.onFeedLost(reason);
  }

  onRead(keyRead: KeyRead, era: number): void {
    const { name, digest, version } = keyRead;
    const last = this.sent.get(name);
    assert((last?.era ?? 0) <= era, 'the reads of a key end in the order of their eras');
    this.sent.delete(name);
    this.sent.set(name, { digest, version, era });
    if (this.sent.size > REMEMBERED_MAX) this.sent.delete(this.sent.keys().next().value ?? name);
    this.expiries.set(name, keyRead.expiresAtMs);
    for (const [stream, { joined, inStep }] of this.streams) {
      assert(joined <= inStep && inStep <= this.era, "a stream's eras are in order");
      // A read from before the stream joined may be older than its client's cursor (rule 35).
      const mayBeOutdated = era < joined;
      const hasVersion = last?.version === version && last.era >= inStep;
      if (!mayBeOutdated && !hasVersion) stream.onFeedRead(keyRead);
    }
  }

  /** Notes a read that a stream made for itself. It may show another state than the feed's last event. */
  onStreamRead(stream: JoinedStream, { name, version, expiresAtMs }: KeyRead): void {
    const last = this.sent.get(name);
    const eras = this.streams.get(stream);
    if (eras !== undefined && last !== undefined && last.version !== version) eras.inStep = ++this.era;
    if (expiresAtMs >= this.expiries.get(name)) return;
    this.expiries.set(name, expiresAtMs);
    this.env.scheduler.wake(this);
  }

  private checkExpiry(): void {
    const { cycle, reads } = this.env;
    // Expiries take only half of the room, so that a wave of them does not hold up the reports of writes.
    if (!this.unread.isHalfFull)
      for (const name of this.expiries.takeDue(reads.atMs)) {
        this.unread.add(name, undefined, undefined, undefined, cycle.nowMs + LAG_MS);
        if (this.unread.isHalfFull) break;
      }
    const leftMs = this.expiries.nextMs - reads.atMs;
    if (leftMs > 0 && leftMs <= HEARTBEAT_RETRY_MS && cycle.nowMs >= this.timerMs) {
      // Timers cannot be cancelled, so one is set only after the last tick before the expiry.
      this.timerMs = cycle.nowMs + leftMs;
      cycle.wake(leftMs, { kind: 'watchExpiry', feed: this.name });
    }
  }

  private close(): void {
    this.streams.clear();
    this.unread.close();
    for (const poller of this.pollers.values()) poller.cancel();
    this.env.feeds.delete(this.name);
  }
}

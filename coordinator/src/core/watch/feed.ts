import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Changed, ChangePosition } from '@circlet/shared/protocol/changes.ts';
import { HEARTBEAT_RETRY_MS } from '../cluster/node-view.ts';
import type { Task } from './agenda.ts';
import { LAG_MS, type ResetReason, type WatchRange } from './contract.ts';
import { nameOf } from './cursor.ts';
import { Expiries } from './expiries.ts';
import type { Layout } from './layout.ts';
import type { Reading } from './reading.ts';
import type { Reads } from './reads.ts';
import { type Follower, Source, type SourceEnv } from './source.ts';
import { type UnreadEnv, UnreadKeys } from './unread.ts';

export interface FeedEnv extends SourceEnv, UnreadEnv {
  readonly clusterKey: SipKey;
  readonly reads: Pick<Reads, 'atMs'>;
  /** The open feeds, by the name of their range. */
  readonly feeds: Map<string, Feed>;
}

export interface Subscriber extends Task {
  /** It has told its client that it is current, and waits for nothing but readings. */
  readonly isSteady: boolean;
  onLive(reading: Reading): void;
  /** The feed has ended, and its positions are worthless. */
  onFeedLost(reason: ResetReason): void;
}

/** The keys whose last event a feed remembers. It needs one only until the slowest owner has reported that write. */
const REMEMBERED_MAX = 1_024;

/**
 * Follows the owners of a range from the present on, reads the keys that they report, and hands each result to all
 * streams of that range. It never waits for a stream, and no client's cursor affects it.
 */
export class Feed implements Follower {
  readonly range: WatchRange;
  readonly layout: Layout;
  readonly sources: ReadonlyMap<string, Source>;
  readonly unread: UnreadKeys;
  /** The cursor of the streams that have caught up, kept until the feed advances. */
  cursor: string | undefined;
  /** Whether the event for some key was late when the feed last advanced. */
  isLate = false;
  private readonly env: FeedEnv;
  /** The era in which each stream joined, and the one since which it has had just the feed's events. */
  private readonly subscribers = new Map<Subscriber, { readonly joined: number; inStep: number }>();
  private readonly sent = new Map<string, Pick<Reading, 'digest' | 'version'> & { readonly era: number }>();
  private readonly expiries = new Expiries();
  private timerMs = -Infinity;

  constructor(env: FeedEnv, range: WatchRange, layout: Layout) {
    this.env = env;
    this.range = range;
    this.layout = layout;
    this.sources = new Map(layout.nodes.map((node) => [node, new Source(env, this, node, undefined)]));
    this.unread = new UnreadKeys(env, 'live', this);
    env.feeds.set(nameOf(range), this);
    env.agenda.add(this);
  }

  /** Adds a stream, which must itself fetch all that the owners have reported so far. */
  join(subscriber: Subscriber): void {
    const joined = ++this.unread.era;
    this.subscribers.set(subscriber, { joined, inStep: joined });
  }

  leave(subscriber: Subscriber): void {
    this.subscribers.delete(subscriber);
    if (this.subscribers.size === 0) this.close();
  }

  /** The events for all of the node's changes up to this position have gone to the streams. */
  positionOf(node: string): ChangePosition | undefined {
    return this.unread.heldAt(node) ?? this.sources.get(node)?.position;
  }

  advance(): void {
    if (this.subscribers.size === 0) return;
    this.cursor = undefined;
    this.checkExpiry();
    this.isLate = this.unread.isLate;
    this.unread.startReads();
    for (const source of this.sources.values()) source.advance(this.unread.hasRoom);
    for (const subscriber of this.subscribers.keys())
      if (!subscriber.isSteady) this.env.agenda.add(subscriber);
  }

  onKeys(node: string, since: ChangePosition, keys: Changed['keys'], lateMs: number): void {
    const { unread, env } = this;
    for (const { key, digest } of keys) {
      const name = latin1(key);
      const last = this.sent.get(name);
      const isSent = last?.digest === digest && last.era === unread.era;
      // A stream's own read may yet end with an older state.
      if (!isSent || unread.has(name) || env.readQueue.has(name))
        unread.add(name, node, since, digest, lateMs);
    }
  }

  onOutdated(reason: ResetReason): void {
    const subscribers = [...this.subscribers.keys()];
    this.close();
    for (const subscriber of subscribers) subscriber.onFeedLost(reason);
  }

  onReading(reading: Reading, era: number): void {
    const { name, digest, version } = reading;
    const last = this.sent.get(name);
    this.sent.delete(name);
    this.sent.set(name, { digest, version, era });
    if (this.sent.size > REMEMBERED_MAX) this.sent.delete(this.sent.keys().next().value ?? name);
    this.expiries.set(name, reading.expiresAtMs);
    // A read from before a stream joined may be older than its client's cursor (rule 35).
    for (const [subscriber, { joined, inStep }] of this.subscribers)
      if (joined <= era && (last?.version !== version || last.era < inStep)) subscriber.onLive(reading);
  }

  /** Notes a read that a stream made for itself. It may show another state than the feed's last event. */
  onOwnReading(subscriber: Subscriber, { name, version, expiresAtMs }: Reading): void {
    const last = this.sent.get(name);
    const eras = this.subscribers.get(subscriber);
    if (eras !== undefined && last !== undefined && last.version !== version) eras.inStep = ++this.unread.era;
    if (expiresAtMs >= this.expiries.get(name)) return;
    this.expiries.set(name, expiresAtMs);
    this.env.agenda.add(this);
  }

  private checkExpiry(): void {
    const { step, reads } = this.env;
    // Expiries take only half of the room, so that a wave of them does not hold up the reports of writes.
    if (!this.unread.isHalfFull)
      for (const name of this.expiries.takeDue(reads.atMs)) {
        this.unread.add(name, undefined, undefined, undefined, step.nowMs + LAG_MS);
        if (this.unread.isHalfFull) break;
      }
    const leftMs = this.expiries.nextMs - reads.atMs;
    if (leftMs > 0 && leftMs <= HEARTBEAT_RETRY_MS && step.nowMs >= this.timerMs) {
      // Timers cannot be cancelled, so one is set only after the last tick before the expiry.
      this.timerMs = step.nowMs + leftMs;
      step.wake(leftMs, { kind: 'watchExpiry', feed: nameOf(this.range) });
    }
  }

  private close(): void {
    this.subscribers.clear();
    this.unread.close();
    for (const source of this.sources.values()) source.cancel();
    this.env.feeds.delete(nameOf(this.range));
  }
}

import { assert } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import {
  type Changed,
  type ChangePosition,
  ORIGIN,
} from '@circlet/shared/protocol/coordinator-node/changes.ts';
import { HEARTBEAT_RETRY_MS } from '../cluster/node-view.ts';
import {
  HEARTBEAT_MS,
  type ResetReason,
  type WatchEvent,
  type WatchRange,
  type WatchRequest,
  type WatchResponse,
} from './contract.ts';
import { decodeCursor, encodeCursor } from './cursor.ts';
import type { Feed, FeedEnv, JoinedStream } from './feed.ts';
import { KeyListing } from './key-listing.ts';
import { changeOf, hasQuorumsWithout, type OwnerSetId } from './owner-set.ts';
import type { KeyRead } from './key-read.ts';
import { type PollListener, Poller } from './poller.ts';
import { UnreadKeys } from './unread.ts';

export interface StreamEnv extends FeedEnv {
  /** Returns the range's feed, which the caller must join. Undefined until a topology is known. */
  feedFor(range: WatchRange): Feed | undefined;
}

/** The changes between a stream's position on one node and the point from which its feed reports them. */
interface Gap {
  readonly poller: Poller;
  /** Undefined until the stream is in a feed that has a position of this node. */
  end: ChangePosition | undefined;
}

/**
 *    detached --a topology is known, and nothing is unsent--> joined
 *    joined   --the client is too slow, or the feed ends----> detached
 *    either   --close---------------------------------------> closed
 *
 * Only a joined stream starts reads or asks for changes. A detached one still gives its client the unsent events, and
 * keeps its listing for when it joins again.
 */
type Phase =
  | { readonly kind: 'detached' }
  | { readonly kind: 'joined'; readonly feed: Feed }
  | { readonly kind: 'closed' };

/** A stream with this many unsent events leaves its feed. At half of it, it pauses its own reads. */
const UNSENT_KEYS_MAX = 1_024;
const UNSENT_BYTES_MAX = 1024 * 1024;

/**
 * One client's watch. Its feed brings what changes from now on. What it lacks from before, it fetches for itself,
 * as fast as its client pulls (rule 37):
 *
 *    no cursor, or an outdated one      reset, list the keys, synced
 *    a cursor                           ask each node for the gap up to the feed's position
 *    the client has stopped pulling     leave the feed; later, join again with gaps
 */
export class Stream implements JoinedStream, PollListener {
  readonly range: WatchRange;
  /** A stream's own reads serve no other stream, so they all belong to one era (see `Feed`). */
  readonly era = 0;
  private readonly env: StreamEnv;
  private phase: Phase = { kind: 'detached' };
  /**
   * The owners to which the stream's positions refer. While joined, they are the feed's. Undefined only during a
   * listing that has not joined a feed yet.
   */
  private ownerSet: OwnerSetId | undefined;
  /** The positions in the client's cursor. The first join turns them into gaps, and leaves this empty. */
  private resumed: readonly ChangePosition[] = [];
  /** The nodes on which the stream is behind its feed. A stream that has fallen behind has a gap for every node. */
  private readonly gaps = new Map<string, Gap>();
  /** The keys that the stream must read for itself. A reset replaces it, which discards the reads under way. */
  private unread: UnreadKeys;
  /** It is set from a reset until its `synced` is sent. The stream issues no cursor meanwhile. */
  private listing: KeyListing | undefined;
  /** The reason for a reset that the client has not been sent. It is set only while `listing` is. */
  private unsentReset: ResetReason | undefined;
  /** The latest read of each key that the client has not been sent. It is empty whenever a cursor is issued. */
  private readonly unsent = new Map<string, KeyRead>();
  /** The sum of `bytes` over `unsent`. */
  private unsentBytes = 0;
  /** The last read that entered `unsent` since the reset. An immediate repeat of it is dropped. */
  private last: Pick<KeyRead, 'name' | 'version'> | undefined;
  /** The client's one unanswered pull. At `untilMs` it gets a batch, even an empty one. */
  private pull: { readonly answer: (response: WatchResponse) => void; readonly untilMs: number } | undefined;
  /** The last batch told the client that it is current. It is false while `listing` is set. */
  private wasCurrent = false;

  constructor(env: StreamEnv, { key, isPrefix, cursor: text }: Omit<WatchRequest, 'stream'>) {
    this.env = env;
    this.range = { key, isPrefix };
    this.unread = new UnreadKeys(env, 'backlog', this);
    const cursor = text === undefined ? undefined : decodeCursor(env.clusterKey, this.range, text);
    if (cursor === undefined) {
      this.reset(text === undefined ? 'start' : 'cursor');
      return;
    }
    this.ownerSet = cursor;
    this.resumed = cursor.positions;
    // Only a read tells when the key expires, and it may have expired meanwhile.
    if (!isPrefix) this.unread.add(latin1(key));
    env.scheduler.wake(this);
  }

  get isSteady(): boolean {
    return this.wasCurrent && this.gaps.size === 0;
  }

  onPull(answer: (response: WatchResponse) => void): void {
    // The tick that notices the deadline may come that much later.
    this.pull = { answer, untilMs: this.env.cycle.nowMs + HEARTBEAT_MS - HEARTBEAT_RETRY_MS };
    this.env.scheduler.wake(this);
  }

  tick(): void {
    this.unread.retry();
    this.env.scheduler.wake(this);
  }

  close(): void {
    this.unread.close();
    this.dropGaps();
    this.feed?.leave(this);
    this.phase = { kind: 'closed' };
    this.pull?.answer({ kind: 'watchEnded' });
  }

  advance(): void {
    if (this.phase.kind === 'closed') return;
    if (this.phase.kind === 'detached' && this.unsent.size === 0) this.join();
    if (this.phase.kind === 'joined') this.catchUp(this.phase.feed);
    this.assertInvariants();
    this.answerPull();
  }

  private get feed(): Feed | undefined {
    return this.phase.kind === 'joined' ? this.phase.feed : undefined;
  }

  private assertInvariants(): void {
    const { feed, listing } = this;
    if (feed !== undefined) {
      assert(this.ownerSet === feed.ownerSet, "a joined stream has its feed's owners");
      assert(this.resumed.length === 0, 'a joined stream has turned its cursor into gaps');
    }
    if (listing === undefined) {
      assert(this.ownerSet !== undefined, 'a synced stream knows its owners');
      assert(this.unsentReset === undefined, 'a reset is sent before its listing ends');
    } else assert(!this.wasCurrent, 'a stream is not current during a listing');
    assert(this.unsent.size > 0 || this.unsentBytes === 0, 'only unsent events count as unsent bytes');
  }

  // ---- callbacks of the feed, the reads and the pollers ----

  onFeedRead(keyRead: KeyRead): void {
    this.keep(keyRead);
    if (this.unsent.size > 1 && this.fullness >= 1) this.fallBehind();
  }

  onRead(keyRead: KeyRead): void {
    this.keep(keyRead);
    this.feed?.onStreamRead(this, keyRead);
  }

  onKeys(node: string, since: ChangePosition, keys: Changed['keys']): void {
    for (const { key, digest } of keys) this.unread.add(latin1(key), node, since, digest);
  }

  onOutdated(reason: ResetReason): void {
    this.reset(reason);
  }

  onFeedLost(reason: ResetReason): void {
    this.phase = { kind: 'detached' };
    this.ownerSet = undefined;
    this.reset(reason);
  }

  private reset(reason: ResetReason): void {
    const { env } = this;
    env.cycle.log('debug', 'watch_reset', { reason });
    this.unread.close();
    this.unread = new UnreadKeys(env, 'backlog', this);
    this.listing = new KeyListing(env, this.range, this.unread, this);
    this.dropGaps();
    this.clearUnsent();
    this.unsentReset ??= reason;
    this.last = undefined;
    this.wasCurrent = false;
    this.feed?.join(this);
    env.scheduler.wake(this);
  }

  private keep(keyRead: KeyRead): void {
    const { name, version, bytes } = keyRead;
    if (this.last?.version === version && this.last.name === name) return;
    this.last = { name, version };
    this.unsentBytes += bytes - (this.unsent.get(name)?.bytes ?? 0);
    this.unsent.set(name, keyRead);
    this.env.scheduler.wake(this);
  }

  private get fullness(): number {
    return Math.max(this.unsent.size / UNSENT_KEYS_MAX, this.unsentBytes / UNSENT_BYTES_MAX);
  }

  // ---- joining the feed, and catching up with it ----

  private join(): void {
    const feed = this.env.feedFor(this.range);
    if (feed === undefined) return;
    const { ownerSet } = feed;
    const change = this.ownerSet && changeOf(this.ownerSet, ownerSet);
    this.phase = { kind: 'joined', feed };
    this.ownerSet = ownerSet;
    feed.join(this);
    if (change === undefined) this.resumed.forEach((position, i) => this.addGap(ownerSet.nodes[i], position));
    else this.reset(change);
    this.resumed = [];
  }

  private fallBehind(): void {
    const { feed } = this;
    if (feed === undefined) return;
    this.env.cycle.log('debug', 'watch_fell_behind');
    for (const node of feed.ownerSet.nodes) {
      const gap = this.gaps.get(node);
      gap?.poller.cancel();
      if (gap === undefined) this.addGap(node, feed.positionOf(node) ?? ORIGIN);
      else gap.end = undefined;
    }
    this.phase = { kind: 'detached' };
    feed.leave(this);
  }

  private catchUp(feed: Feed): void {
    const { listing, unread } = this;
    const isPaused = this.fullness >= 0.5;
    const hasRoom = !isPaused && unread.hasRoom;
    if (listing?.isReady === true && hasRoom && (listing.hasBegun || this.takePositions(feed)))
      listing.nextPage();
    for (const [node, gap] of this.gaps) {
      gap.end ??= feed.pollers.get(node)?.reportsAfter;
      if (gap.end === undefined) continue;
      if (!isCrossed(gap.poller, gap.end)) gap.poller.advance(hasRoom);
      else if (unread.heldAt(node) === undefined) this.gaps.delete(node);
    }
    if (!isPaused) unread.startReads();
  }

  /**
   * Lets the listing that is about to begin stand for all changes up to the feed's positions. A node that has
   * given none must later report all of its rows (rule 35). Returns false if it is better to wait for one.
   */
  private takePositions(feed: Feed): boolean {
    const pollers = [...feed.pollers.values()];
    if (pollers.some((poller) => poller.isAwaited)) return false;
    this.dropGaps();
    for (const { node, position } of pollers) if (position === undefined) this.addGap(node, ORIGIN);
    return true;
  }

  private addGap(node: string | undefined, position: ChangePosition): void {
    if (node !== undefined)
      this.gaps.set(node, { poller: new Poller(this.env, this, node, position), end: undefined });
  }

  private dropGaps(): void {
    for (const { poller } of this.gaps.values()) poller.cancel();
    this.gaps.clear();
  }

  // ---- answering the client ----

  private answerPull(): void {
    const { pull, unsentReset, env } = this;
    if (pull === undefined) return;
    const isSynced = this.listing?.isDone === true;
    const events: WatchEvent[] = unsentReset === undefined ? [] : [{ kind: 'reset', reason: unsentReset }];
    for (const { change } of this.unsent.values()) events.push(change);
    if (isSynced) {
      events.push({ kind: 'synced' });
      this.listing = undefined;
    }
    const isHeard = this.isHeard;
    const isCurrent = isHeard && this.unread.isEmpty && this.feed?.isLate === false;
    // A read that is under way is no news: its event follows.
    const isNews = this.wasCurrent ? !isHeard : isCurrent;
    if (events.length === 0 && !isNews && env.cycle.nowMs < pull.untilMs) return;
    this.pull = this.unsentReset = undefined;
    this.wasCurrent = isCurrent;
    // A stream that was paused or has left its feed can go on now.
    if (this.fullness >= 0.5 || this.phase.kind === 'detached') env.scheduler.wake(this);
    this.clearUnsent();
    pull.answer({ kind: 'watchBatch', events, cursor: this.cursor(), isCurrent });
  }

  /** Whether the stream is synced, and has caught up with a quorum of every vnode's owners. */
  private get isHeard(): boolean {
    const { feed } = this;
    if (feed === undefined || this.listing !== undefined) return false;
    const isBehind = (node: string) => this.gaps.has(node) || feed.pollers.get(node)?.isHeard !== true;
    return hasQuorumsWithout(feed.ownerSet, feed.ownerSet.nodes.filter(isBehind));
  }

  /** Valid only when nothing is unsent (rule 35). */
  private cursor(): string | undefined {
    const { feed, ownerSet, gaps } = this;
    if (ownerSet === undefined || this.listing !== undefined) return undefined;
    if (feed?.cursor !== undefined && gaps.size === 0) return feed.cursor;
    const own = (feed?.ownerSet.nodes ?? [...gaps.keys()].toSorted()).map((node) => {
      const gap = gaps.get(node);
      const position = gap ? (this.unread.heldAt(node) ?? gap.poller.position) : feed?.positionOf(node);
      return position ?? ORIGIN;
    });
    const positions = this.resumed.length > 0 ? this.resumed : own;
    const { owners, disks } = ownerSet;
    const cursor = encodeCursor(this.env.clusterKey, this.range, { owners, disks, positions });
    if (feed !== undefined && gaps.size === 0) feed.cursor = cursor;
    return cursor;
  }

  private clearUnsent(): void {
    this.unsent.clear();
    this.unsentBytes = 0;
  }
}

/** Stamps of different lives are compared only by the node, which may find that the earlier is not from its past. */
function isCrossed({ position, isCurrent }: Poller, end: ChangePosition): boolean {
  return isCurrent || (position?.life === end.life && position.stamp >= end.stamp);
}

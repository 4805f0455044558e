import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Changed } from '@circlet/shared/protocol/coordinator-node/changes.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { WatchBatch, WatchPull, WatchRange, WatchRequest } from './contract.ts';
import { nameOf } from './cursor.ts';
import { Feed } from './feed.ts';
import { changeOf, type OwnerSet, ownerSetOf } from './owner-set.ts';
import { ReadQueue } from './read-queue.ts';
import type { Reads } from './reads.ts';
import { Stream, type StreamEnv } from './stream.ts';

type Cluster = StreamEnv['clusterState'] & Pick<ClusterState, 'ring' | 'sendTopology'>;

/**
 * Runs all watches of a coordinator (rules 34 to 37). Owners report which keys have changed, and the coordinator
 * reads those keys as a client would:
 *
 *    owners --Poller--> UnreadKeys --ReadQueue--> Feed --> Stream --batch--> client
 *
 * It has no timer of its own except for an expiry: timeouts and retries go by the coordinator's tick.
 */
export class Watches {
  private readonly env: StreamEnv;
  private readonly clusterState: Cluster;
  private readonly reads: Reads;
  /** A client's stream has its number, and an internal one a symbol. */
  private readonly streams = new Map<number | symbol, Stream>();
  /** The owner set that all prefixes share, which takes a pass over the ring to compute. */
  private whole: { readonly ring: Ring; readonly ownerSet: OwnerSet } | undefined;

  constructor(
    cycle: CoordinatorCycle,
    scheduler: Scheduler,
    clusterState: Cluster,
    reads: Reads,
    clusterKey: SipKey,
  ) {
    this.clusterState = clusterState;
    this.reads = reads;
    this.env = {
      cycle,
      clusterState,
      clusterKey,
      reads,
      scheduler,
      readQueue: new ReadQueue(scheduler, reads),
      asked: new Map(),
      unanswered: new Map(),
      feeds: new Map(),
      feedFor: (range) => this.feedFor(range),
    };
  }

  open(request: Omit<WatchRequest, 'stream'> & { readonly stream: number | symbol }): void {
    this.reads.setTime(request.atMs);
    this.streams.set(request.stream, new Stream(this.env, request));
  }

  pull({ id, stream, atMs }: WatchPull): void {
    const open = this.streams.get(stream);
    if (atMs !== undefined) this.reads.setTime(atMs);
    if (open === undefined) this.env.cycle.respond(id, { kind: 'watchEnded' });
    else open.onPull((response) => this.env.cycle.respond(id, response));
  }

  /** Watches one key for another part of the machine. Returns the function that ends the watch. */
  follow(key: FullKey, atMs: number, onBatch: (batch: WatchBatch) => void): () => void {
    const stream = Symbol('internal');
    const pull = (): void =>
      this.streams.get(stream)?.onPull((response) => {
        if (response.kind === 'watchEnded') return;
        onBatch(response);
        pull();
      });
    this.open({ stream, key, isPrefix: false, cursor: undefined, atMs });
    pull();
    return () => this.close(stream);
  }

  close(stream: number | symbol): void {
    this.streams.get(stream)?.close();
    this.streams.delete(stream);
  }

  tick(): void {
    for (const feed of this.env.feeds.values()) {
      feed.unread.retry();
      this.env.scheduler.wake(feed);
    }
    for (const stream of this.streams.values()) stream.tick();
  }

  onExpiry(name: string): void {
    const feed = this.env.feeds.get(name);
    if (feed !== undefined) this.env.scheduler.wake(feed);
  }

  onChanged(from: FrameHeader, reply: Changed): void {
    const poller = this.env.asked.get(reply.id);
    if (poller?.node === from.name) poller.onReply(from, reply);
  }

  onRefused(from: FrameHeader, { id, reason }: MessageOf<'refused'>): void {
    const poller = this.env.asked.get(id);
    if (poller?.node !== from.name) return;
    if (reason === 'wrong_epoch' && from.epoch < (this.clusterState.ring?.topology.epoch ?? 0))
      this.clusterState.sendTopology(from);
    poller.onFailure();
  }

  /** Asks one node again, or all, because the bus may have lost requests or replies. */
  onFramesLost(node: string | undefined): void {
    for (const poller of this.env.asked.values())
      if (poller.node === (node ?? poller.node)) poller.onFailure();
  }

  /** Ends the feeds whose owners or disks have changed (rule 36). */
  onTopology(): void {
    const { ring } = this.clusterState;
    if (ring === undefined) return;
    for (const feed of this.env.feeds.values()) {
      const change = changeOf(feed.ownerSet, this.ownerSetFor(ring, feed.range));
      if (change !== undefined) feed.onOutdated(change);
    }
  }

  private feedFor(range: WatchRange): Feed | undefined {
    const { ring } = this.clusterState;
    if (ring === undefined) return undefined;
    return this.env.feeds.get(nameOf(range)) ?? new Feed(this.env, range, this.ownerSetFor(ring, range));
  }

  private ownerSetFor(ring: Ring, { key, isPrefix }: WatchRange): OwnerSet {
    const { clusterKey } = this.env;
    if (!isPrefix) return ownerSetOf(ring, [vnodeOf(positionOf(key), ring.vnodes)], clusterKey);
    if (this.whole?.ring !== ring)
      this.whole = { ring, ownerSet: ownerSetOf(ring, [...ring.topology.owners.keys()], clusterKey) };
    return this.whole.ownerSet;
  }
}

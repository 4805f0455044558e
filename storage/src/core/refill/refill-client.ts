import { assert } from '@circlet/shared/assert.ts';
import type { Filling } from '@circlet/shared/protocol/node-node/change.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { log, type Cycle } from '../effects.ts';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';
import { Refill, type RefillOptions } from './refill.ts';

/**
 * Runs the refills that a member needs: first the one that its topology calls for, after a lost disk or during a
 * move, and then one that recovers the acknowledged writes that a truncated WAL or a rolled-back disk lost:
 *
 *     commits lost --70 s--> refill from every other owner --complete--> authoritative again
 *
 * The wait is the same as for a corrupt row: until it ends, a write that this node acknowledged may still be in
 * flight to the other owners.
 */
export class RefillClient {
  private readonly options: RefillOptions;
  /** The refill that the current topology calls for. It stays set when it is done, until the next topology. */
  private refill: Refill | undefined;
  /** The refill that recovers lost commits. It is set only while `refill` is absent or done. */
  private recovery: Refill | undefined;
  /** When the wait before `recovery` began. A new topology does not restart it. */
  private walLossSeenMs: number | undefined;

  constructor(options: RefillOptions) {
    this.options = options;
  }

  /** Starts over, because a new topology has other sources. */
  adopt(ring: Ring, trees: Trees, isMember: boolean): void {
    const isNeeded = isMember && (ring.member(this.options.name)?.state === 'refilling' || ring.isMoving);
    (this.recovery ?? this.refill)?.requester.clear();
    this.refill = isNeeded ? new Refill(this.options, ring, trees, 'topology') : undefined;
    this.recovery = undefined;
  }

  /** The topology does not show that a node recovers lost commits, so coordinators infer it from `left`. */
  get progress(): Filling {
    const fetched = (this.recovery ?? this.refill)?.progress ?? { left: 0, total: 0, bytes: 0 };
    // Before a recovery begins, and until its end is on disk, the node has work left but nothing to fetch.
    return fetched.left > 0 || this.isDone
      ? fetched
      : { ...fetched, left: 1, total: Math.max(1, fetched.total) };
  }

  get shareDone(): number | undefined {
    return this.isDone ? undefined : ((this.recovery ?? this.refill)?.shareDone ?? 0);
  }

  /** Whether there is nothing left to fetch. */
  get isDone(): boolean {
    return !this.isRefilling && !this.options.replicas.mayHaveLostCommits;
  }

  /** Runs once a second on a member. */
  tick(cycle: Cycle, ring: Ring, trees: Trees): void {
    const { store, replicas } = this.options;
    assert(this.recovery === undefined || !this.isRefilling, 'one refill runs at a time');
    this.refill?.requester.tick(cycle);
    if (this.isRefilling || !replicas.mayHaveLostCommits) return;
    this.walLossSeenMs ??= cycle.now.monoMs;
    if (cycle.now.monoMs <= this.walLossSeenMs + IN_FLIGHT_MS_MAX || store.readOnly) return;
    this.recovery ??= new Refill(this.options, ring, trees, 'lost_commits');
    this.recovery.requester.tick(cycle);
    if (!this.recovery.isDone) return;
    this.recovery = undefined;
    replicas.markRecovered();
    cycle.effects.push(log('info', 'recalled'));
  }

  onResponse(cycle: Cycle, from: FrameHeader, message: MessageOf<'refillResponse'>): void {
    (this.isRefilling ? this.refill : this.recovery)?.onResponse(cycle, from.name, from.boot, message);
  }

  private get isRefilling(): boolean {
    return this.refill !== undefined && !this.refill.isDone;
  }
}

import { assert } from '@circlet/shared/assert.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import {
  type Changed,
  type ChangePosition,
  type Changes,
  HOLD_MS,
} from '@circlet/shared/protocol/coordinator-node/changes.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { Scheduler, Task } from '../flow/scheduler.ts';
import { backoffMs } from './backoff.ts';
import { LAG_MS, type WatchRange } from './contract.ts';

export interface PollerEnv {
  readonly cycle: CoordinatorCycle;
  readonly clusterState: Pick<ClusterState, 'isUsable' | 'isSettled' | 'node'>;
  readonly scheduler: Scheduler;
  /** The pollers that await a reply, by message id. */
  readonly asked: Map<number, Poller>;
  /** By node: since when a boot has been asked for a position without answering. */
  readonly unanswered: Map<string, { readonly boot: string | undefined; readonly sinceMs: number }>;
}

/** The feed or stream for which a poller asks. */
export interface PollListener extends Task {
  readonly range: WatchRange;
  /** The node has reported keys that were written after `since`. From `lateMs` on, their events are late. */
  onKeys(node: string, since: ChangePosition, keys: Changed['keys'], lateMs: number): void;
  onOutdated(reason: 'reaped' | 'disk'): void;
}

/** How long a listing waits for a node's position. Without it, all of that node's rows are reported later. */
const POSITION_WAIT_MS = 500;
/** The wait for a reply, beyond the time for which the node may hold it. It doubles up to three times. */
const REPLY_MS = 1_000;

/** Long-polls one node for the changes in a range, one request at a time. */
export class Poller {
  readonly node: string;
  /** The node has reported all changes up to here. Undefined until it has given its first position. */
  position: ChangePosition | undefined;
  /** The node's last reply reached its present, and nothing has gone wrong since. */
  isCurrent = false;
  private readonly env: PollerEnv;
  private readonly listener: PollListener;
  /** From when on the changes that the node has yet to report are late. Infinite while it reports them at once. */
  private lateMs = -Infinity;
  /** The progress of the node's scan, as its last reply gave it. The next request returns it unchanged. */
  private scan: Changes['scan'];
  /** The one request that awaits a reply. It is set exactly while `env.asked` has this poller. */
  private pending: { readonly id: number; readonly untilMs: number } | undefined;
  /** The boot of the node to which `pending` and `failures` refer. */
  private boot: string | undefined;
  /** The requests that have failed since the last reply. */
  private failures = 0;
  /** The poller sends no request before this time. */
  private retryMs = 0;

  constructor(env: PollerEnv, listener: PollListener, node: string, position: ChangePosition | undefined) {
    this.env = env;
    this.listener = listener;
    this.node = node;
    this.position = position;
  }

  /** Later replies report every change after this position. A scan has already reported some that precede it. */
  get reportsAfter(): ChangePosition | undefined {
    return this.scan?.began ?? this.position;
  }

  /** Whether the node was current a moment ago at the latest, and nothing has gone wrong since. */
  get isHeard(): boolean {
    return this.env.cycle.nowMs < this.lateMs;
  }

  /** Whether the node is likely to give its first position in a moment. */
  get isAwaited(): boolean {
    const { clusterState, unanswered, cycle } = this.env;
    if (this.position !== undefined) return false;
    if (!clusterState.isUsable(this.node)) return !clusterState.isSettled;
    if (clusterState.node(this.node).pace.isOftenLate) return false;
    const silence = unanswered.get(this.node);
    if (silence === undefined || silence.boot !== clusterState.node(this.node).boot) return true;
    return cycle.nowMs < silence.sinceMs + POSITION_WAIT_MS;
  }

  /** Gives up on a request that will get no reply, and sends the next one if the listener has room for its keys. */
  advance(hasRoom: boolean): void {
    const { clusterState, cycle } = this.env;
    const isUsable = clusterState.isUsable(this.node);
    const { boot } = clusterState.node(this.node);
    if (!isUsable || boot !== this.boot) {
      this.cancel();
      this.boot = boot;
      this.failures = this.retryMs = 0;
    } else if (this.pending !== undefined && cycle.nowMs >= this.pending.untilMs) {
      this.cancel();
      this.failures++;
    }
    if (this.pending !== undefined) return;
    if (!hasRoom) this.lateMs = Math.min(this.lateMs, cycle.nowMs + LAG_MS);
    else if (isUsable && cycle.nowMs >= this.retryMs) this.ask();
  }

  /** Ignores the reply to the pending request. */
  cancel(): void {
    if (this.pending !== undefined) this.env.asked.delete(this.pending.id);
    this.pending = undefined;
    this.isCurrent = false;
    this.lateMs = -Infinity;
  }

  /** The request was refused, or the bus may have lost it. */
  onFailure(): void {
    this.cancel();
    this.retryMs = this.env.cycle.nowMs + backoffMs(this.failures++);
  }

  onReply(from: FrameHeader, { status, keys, position, scan }: Changed): void {
    assert(this.pending !== undefined, 'only a pending request gets its reply');
    const { listener, position: since } = this;
    const lateMs = Math.min(this.lateMs, this.env.cycle.nowMs + LAG_MS);
    this.cancel();
    this.env.unanswered.delete(this.node);
    this.env.scheduler.wake(listener);
    if (status === 'reaped' || status === 'lost') {
      listener.onOutdated(status === 'lost' ? 'disk' : 'reaped');
      return;
    }
    this.boot = from.boot;
    this.failures = 0;
    this.position = position;
    this.scan = scan;
    this.isCurrent = status === 'current';
    this.lateMs = this.isCurrent ? Infinity : lateMs;
    if (since !== undefined) listener.onKeys(this.node, since, keys, lateMs);
  }

  private ask(): void {
    const { cycle, asked, unanswered } = this.env;
    const { node, boot, position: since, scan } = this;
    const { key, isPrefix } = this.listener.range;
    // After a failure, an immediate reply shows that the node is heard again.
    const mayHold = this.isCurrent;
    assert(!mayHold || since !== undefined, 'a current poller has a position');
    const id = cycle.nextId();
    const waitMs = (mayHold ? HOLD_MS : 0) + REPLY_MS * 2 ** Math.min(3, this.failures);
    this.pending = { id, untilMs: cycle.nowMs + waitMs };
    asked.set(id, this);
    if (since === undefined && unanswered.get(node)?.boot !== boot)
      unanswered.set(node, { boot, sinceMs: cycle.nowMs });
    cycle.send({ role: 'storage', name: node }, { kind: 'changes', id, key, isPrefix, since, scan, mayHold });
  }
}

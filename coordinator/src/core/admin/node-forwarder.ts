import { NODES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import type { NodeResponse, NoResponse } from './operator-requests.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { CoordinatorCycle } from '../cycle.ts';

interface Pending {
  readonly requestId: number;
  readonly node: string;
}

interface Limits {
  readonly pendingMax: number;
  readonly timeoutMs: number;
}

const OPERATOR_LIMITS: Limits = { pendingMax: 16, timeoutMs: 5_000 };
/** All nodes are asked at once, for all buckets and for single ones. If one does not respond, every response waits that long. */
export const USAGE_LIMITS: Limits = { pendingMax: 2 * NODES_MAX, timeoutMs: 1_500 };
/** Leaves room for the exchanges of events and two reports. */
export const INQUIRY_LIMITS: Limits = { pendingMax: 3 * NODES_MAX, timeoutMs: 4_000 };

/** Forwards requests that one storage node answers: about hints, backups, its release, or counts of keys. */
export class NodeForwarder {
  private readonly cycle: CoordinatorCycle;
  private readonly clusterState: Pick<ClusterState, 'ring' | 'isUsable'>;
  private readonly limits: Limits;
  private readonly pending = new Map<number, Pending>();

  constructor(
    cycle: CoordinatorCycle,
    clusterState: Pick<ClusterState, 'ring' | 'isUsable'>,
    limits = OPERATOR_LIMITS,
  ) {
    this.cycle = cycle;
    this.limits = limits;
    this.clusterState = clusterState;
  }

  begin(id: number, node: string, messageWith: (messageId: number) => Message): void {
    const { cycle } = this;
    const why = this.refusalReason(node);
    if (why !== undefined) {
      cycle.respond(id, { kind: 'noResponse', why });
      return;
    }
    const messageId = cycle.nextId();
    this.pending.set(messageId, { requestId: id, node });
    cycle.send({ role: 'storage', name: node }, messageWith(messageId));
    cycle.wake(this.limits.timeoutMs, { kind: 'nodeRequest', messageId });
  }

  onResponse(from: string, messageId: number, response: NodeResponse): void {
    if (this.pending.get(messageId)?.node === from) this.end(messageId, response);
  }

  onUndelivered(node: string, ids: readonly number[]): void {
    for (const id of ids)
      if (this.pending.get(id)?.node === node) this.end(id, { kind: 'noResponse', why: 'unreachable' });
  }

  expire(messageId: number): void {
    this.end(messageId, { kind: 'noResponse', why: 'silent' });
  }

  private refusalReason(node: string): NoResponse['why'] | undefined {
    if (this.clusterState.ring === undefined) return 'not_ready';
    if (this.pending.size >= this.limits.pendingMax) return 'overloaded';
    return this.clusterState.isUsable(node) ? undefined : 'unreachable';
  }

  private end(messageId: number, response: NodeResponse): void {
    const pending = this.pending.get(messageId);
    if (pending === undefined) return;
    this.pending.delete(messageId);
    this.cycle.respond(pending.requestId, response);
  }
}

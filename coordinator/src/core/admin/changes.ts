import type { ChangeResponse } from '@circlet/shared/protocol/operator-node/change-request.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { decodeTopology } from '@circlet/shared/ring/topology.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { CoordinatorCycle } from '../cycle.ts';
import type { TopologyChangeRequest, TopologyChangeResponse } from './operator-requests.ts';

interface PendingChange {
  readonly request: TopologyChangeRequest;
  /** The same id is used for every member that is tried. */
  readonly messageId: number;
  readonly deadlineMs: number;
  readonly tried: Set<string>;
  /** The members tried that can still respond. */
  readonly awaited: Set<string>;
}

const MEMBER_TIMEOUT_MS = 2_000;
const TIMEOUT_MS = 10_000;

/**
 * Forwards an operator's topology change to a member (rule 10). The members plan the change and agree on it;
 * the coordinator only tries another member when the first one times out or is gone:
 *
 *    idle --request--> waiting for a --response--> idle
 *                        | no response for 2 s, or gone
 *                        v
 *                      waiting for a, b --response from either, or none within 10 s--> idle
 */
export class TopologyChanges {
  private readonly cycle: CoordinatorCycle;
  private readonly clusterState: Pick<ClusterState, 'cluster' | 'proposers'>;
  private pending: PendingChange | undefined;
  /**
   * The member that responded last. It is tried first, because two members that propose one topology compete.
   */
  private lastResponder: string | undefined;
  /** The number of the latest timer. Earlier timers are ignored. */
  private timer = 0;

  constructor(cycle: CoordinatorCycle, clusterState: Pick<ClusterState, 'cluster' | 'proposers'>) {
    this.cycle = cycle;
    this.clusterState = clusterState;
  }

  begin(request: TopologyChangeRequest): void {
    const { cycle } = this;
    if (this.pending !== undefined) {
      cycle.respond(request.id, { kind: 'noResponse', why: 'overloaded' });
    } else if (this.clusterState.proposers === undefined) {
      cycle.respond(request.id, { kind: 'noResponse', why: 'not_ready' });
    } else {
      const deadlineMs = cycle.nowMs + TIMEOUT_MS;
      const noMembers = { tried: new Set<string>(), awaited: new Set<string>() };
      this.pending = { request, messageId: cycle.nextId(), deadlineMs, ...noMembers };
      this.advance(this.pending);
    }
  }

  /**
   * Handles a member's response, and returns false if it does not fit the request. Throws {@link DecodeError}
   * before changing any state.
   */
  onResponse(from: string, epoch: number, { id, status, digest, document, reason }: ChangeResponse): boolean {
    const { pending } = this;
    if (pending?.messageId !== id || !pending.tried.has(from)) return true;
    const isPlan = pending.request.commits === undefined;
    if (status !== 'refused' && isPlan !== (status === 'planned')) return false;
    const planned = status === 'planned' ? decodeTopology(document) : undefined;
    if (planned !== undefined && planned.cluster !== this.clusterState.cluster) return false;
    this.lastResponder = from;
    this.end(pending, { kind: 'changeStatus', status, digest, document: planned, reason, epoch });
    return true;
  }

  onUndelivered(node: string, ids: readonly number[]): void {
    const { pending } = this;
    if (pending === undefined || !ids.includes(pending.messageId)) return;
    pending.awaited.delete(node);
    this.advance(pending);
  }

  onTimer(timer: number): void {
    if (this.pending !== undefined && timer === this.timer) this.advance(this.pending);
  }

  /** Tries one more member, or gives up if time or members have run out. */
  private advance(pending: PendingChange): void {
    const { cycle } = this;
    const leftMs = pending.deadlineMs - cycle.nowMs;
    const usable = this.clusterState.proposers?.filter((name) => !pending.tried.has(name)) ?? [];
    const next = usable.find((name) => name === this.lastResponder) ?? usable[0];
    if (leftMs <= 0 || (next === undefined && pending.awaited.size === 0)) {
      this.end(pending, { kind: 'noResponse', why: pending.awaited.size === 0 ? 'unreachable' : 'silent' });
      return;
    }
    if (next !== undefined) {
      pending.tried.add(next);
      pending.awaited.add(next);
      cycle.send({ role: 'storage', name: next }, messageOf(pending.messageId, pending.request));
    }
    cycle.wake(Math.min(MEMBER_TIMEOUT_MS, leftMs), { kind: 'change', number: ++this.timer });
  }

  private end({ request }: PendingChange, response: TopologyChangeResponse): void {
    this.pending = undefined;
    this.cycle.respond(request.id, response);
  }
}

function messageOf(id: number, { change, commits }: TopologyChangeRequest): Message {
  if (change.verb === 'replicas') return { kind: 'replicasRequest', id, replicas: change.replicas, commits };
  if (change.verb === 'remove') return { kind: 'removeRequest', id, names: change.names, commits };
  return { kind: 'changeRequest', id, ...change, commits };
}

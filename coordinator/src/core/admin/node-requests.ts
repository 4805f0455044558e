import type { Message } from '@circlet/shared/protocol/message.ts';
import type { NodeResponse, NoResponse } from './operator-requests.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { Step } from '../step.ts';

interface Pending {
  readonly requestId: number;
  readonly node: string;
}

const PENDING_MAX = 16;
const TIMEOUT_MS = 5_000;

/** Forwards an operator's requests that one storage node answers: hint discards, and lists of backups. */
export class NodeRequests {
  private readonly step: Step;
  private readonly clusterState: Pick<ClusterState, 'ring' | 'isUsable'>;
  private readonly pending = new Map<number, Pending>();

  constructor(step: Step, clusterState: Pick<ClusterState, 'ring' | 'isUsable'>) {
    this.step = step;
    this.clusterState = clusterState;
  }

  begin(id: number, node: string, messageWith: (messageId: number) => Message): void {
    const { step } = this;
    const why = this.refusalReason(node);
    if (why !== undefined) {
      step.respond(id, { kind: 'noResponse', why });
      return;
    }
    const messageId = step.nextId();
    this.pending.set(messageId, { requestId: id, node });
    step.send({ role: 'storage', name: node }, messageWith(messageId));
    step.wake(TIMEOUT_MS, { kind: 'nodeRequest', messageId });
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
    if (this.pending.size >= PENDING_MAX) return 'overloaded';
    return this.clusterState.isUsable(node) ? undefined : 'unreachable';
  }

  private end(messageId: number, response: NodeResponse): void {
    const pending = this.pending.get(messageId);
    if (pending === undefined) return;
    this.pending.delete(messageId);
    this.step.respond(pending.requestId, response);
  }
}

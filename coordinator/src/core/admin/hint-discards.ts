import type { DiscardResponse } from '@circlet/shared/protocol/hint-discard.ts';
import type { NoResponse, HintDiscardRequest, HintDiscardResponse } from './operator-requests.ts';
import type { ClusterState } from '../cluster/cluster-state.ts';
import type { Step } from '../step.ts';

interface PendingDiscard {
  readonly requestId: number;
  readonly holder: string;
}

const PENDING_MAX = 16;
const TIMEOUT_MS = 5_000;

/**
 * Forwards hint discard requests to their holders. Retrying one is safe, because a holder discards only
 * previewed hints.
 */
export class HintDiscards {
  private readonly step: Step;
  private readonly clusterState: Pick<ClusterState, 'ring' | 'isUsable'>;
  private readonly pending = new Map<number, PendingDiscard>();

  constructor(step: Step, clusterState: Pick<ClusterState, 'ring' | 'isUsable'>) {
    this.step = step;
    this.clusterState = clusterState;
  }

  begin({ id, holder, target, previewId }: HintDiscardRequest): void {
    const { step } = this;
    const why = this.refusalReason(holder);
    if (why !== undefined) {
      step.respond(id, { kind: 'noResponse', why });
      return;
    }
    const messageId = step.nextId();
    this.pending.set(messageId, { requestId: id, holder });
    step.send(
      { role: 'storage', name: holder },
      { kind: 'discardRequest', id: messageId, target, previewId },
    );
    step.wake(TIMEOUT_MS, { kind: 'discard', messageId });
  }

  onResponse(from: string, { id, status, previewId, keys, bytes, oldestAgeMs }: DiscardResponse): void {
    if (this.pending.get(id)?.holder === from)
      this.end(id, { kind: 'discard', status, previewId, keys, bytes, oldestAgeMs });
  }

  onUndelivered(node: string, ids: readonly number[]): void {
    for (const id of ids)
      if (this.pending.get(id)?.holder === node) this.end(id, { kind: 'noResponse', why: 'unreachable' });
  }

  expire(messageId: number): void {
    this.end(messageId, { kind: 'noResponse', why: 'silent' });
  }

  private refusalReason(holder: string): NoResponse['why'] | undefined {
    if (this.clusterState.ring === undefined) return 'not_ready';
    if (this.pending.size >= PENDING_MAX) return 'overloaded';
    return this.clusterState.isUsable(holder) ? undefined : 'unreachable';
  }

  private end(messageId: number, response: HintDiscardResponse): void {
    const pending = this.pending.get(messageId);
    if (pending === undefined) return;
    this.pending.delete(messageId);
    this.step.respond(pending.requestId, response);
  }
}

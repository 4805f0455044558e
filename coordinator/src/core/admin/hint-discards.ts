import type { LossTold } from '@circlet/shared/protocol/hint-discard.ts';
import type { Untold } from './changes.ts';
import type { Membership } from '../cluster/cluster-state.ts';
import type { Step } from '../step.ts';

/** What an operator asks of one holder of hints: to be shown them, and to discard what was shown (protocol.md, rule 6). */
export interface LossRequest {
  readonly id: number;
  readonly holder: string;
  readonly target: string;
  /** Undefined to be shown what would be lost. */
  readonly look: number | undefined;
}

export type LossAnswer = ({ readonly kind: 'loss' } & Omit<LossTold, 'id'>) | Untold;

interface Asked {
  readonly requestId: number;
  readonly holder: string;
}

const ASKED_MAX = 16;
const WITHIN_MS = 5_000;

/** Carries questions to holders and back. Each may be asked again: it discards nothing but what was shown. */
export class Losses {
  private readonly step: Step;
  private readonly members: Pick<Membership, 'ring' | 'isUsable'>;
  private readonly asked = new Map<number, Asked>();

  constructor(step: Step, members: Pick<Membership, 'ring' | 'isUsable'>) {
    this.step = step;
    this.members = members;
  }

  begin({ id, holder, target, look }: LossRequest): void {
    const { step } = this;
    const why = this.obstacle(holder);
    if (why !== undefined) {
      step.respond(id, { kind: 'untold', why });
      return;
    }
    const messageId = step.nextId();
    this.asked.set(messageId, { requestId: id, holder });
    step.send({ role: 'storage', name: holder }, { kind: 'discardRequest', id: messageId, target, look });
    step.wake(WITHIN_MS, { kind: 'loss', messageId });
  }

  told(from: string, { id, status, look, keys, bytes, oldestAgeMs }: LossTold): void {
    if (this.asked.get(id)?.holder === from)
      this.end(id, { kind: 'loss', status, look, keys, bytes, oldestAgeMs });
  }

  undelivered(node: string, ids: readonly number[]): void {
    for (const id of ids)
      if (this.asked.get(id)?.holder === node) this.end(id, { kind: 'untold', why: 'unreachable' });
  }

  expire(messageId: number): void {
    this.end(messageId, { kind: 'untold', why: 'silent' });
  }

  private obstacle(holder: string): Untold['why'] | undefined {
    if (this.members.ring === undefined) return 'not_ready';
    if (this.asked.size >= ASKED_MAX) return 'overloaded';
    return this.members.isUsable(holder) ? undefined : 'unreachable';
  }

  private end(messageId: number, answer: LossAnswer): void {
    const asked = this.asked.get(messageId);
    if (asked === undefined) return;
    this.asked.delete(messageId);
    this.step.respond(asked.requestId, answer);
  }
}

import type { Liveness } from '@circlet/shared/swim/member.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { log, type Step } from '../effects.ts';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import type { Refill } from './refill.ts';

/**
 * Recovers the acknowledged writes that a truncated WAL lost, from the other replicas that have them:
 *
 *     WAL truncated --70 s--> refill from every other owner --complete--> authoritative again
 *
 * The wait is the same as for a corrupt row: until it ends, a write that this node acknowledged may still be
 * in flight to the others.
 */
export class WalLossRecovery {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private startedMs: number | undefined;
  private refill: Refill | undefined;

  constructor(store: Store, replicas: Replicas) {
    this.store = store;
    this.replicas = replicas;
  }

  /** Abandons the refill, because a new topology has other sources. */
  adopt(): void {
    this.refill = undefined;
  }

  /** Runs once a second while no other refill is running. */
  tick(step: Step, status: (name: string) => Liveness | undefined, begin: () => Refill): void {
    if (!this.replicas.mayHaveLostCommits) return;
    const { monoMs } = step.now;
    this.startedMs ??= monoMs;
    if (monoMs <= this.startedMs + IN_FLIGHT_MS_MAX || this.store.readOnly) return;
    this.refill ??= begin();
    this.refill.tick(step, (name) => status(name) === 'alive');
    if (!this.refill.isDone) return;
    this.refill = undefined;
    this.replicas.markRecovered();
    step.effects.push(log('info', 'recalled'));
  }

  onResponse(step: Step, from: string, boot: string, message: MessageOf<'refillResponse'>): void {
    this.refill?.onResponse(step, from, boot, message);
  }
}

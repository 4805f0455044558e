import type { Liveness } from '@circlet/shared/swim/member.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { log, type Step } from '../effects.ts';
import { IN_FLIGHT_MS_MAX } from '../replica/replica.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import type { Refill } from './refill.ts';

/**
 * How a node whose log was cut short gets back what it had acknowledged, all of which somebody else has too:
 *
 *     cut short --70 s--> asks every other owner for all that it lacks --all is here--> counts again
 *
 * The wait is that of a damaged row: what this node had acknowledged may be under way to the others until then.
 */
export class Recall {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private bornMs: number | undefined;
  private refill: Refill | undefined;

  constructor(store: Store, replicas: Replicas) {
    this.store = store;
    this.replicas = replicas;
  }

  /** Under another topology others are asked. */
  adopt(): void {
    this.refill = undefined;
  }

  /** Once a second, while nothing else is fetched. */
  tick(step: Step, status: (name: string) => Liveness | undefined, begin: () => Refill): void {
    if (!this.replicas.mayHaveLostCommits) return;
    const { monoMs } = step.now;
    this.bornMs ??= monoMs;
    if (monoMs <= this.bornMs + IN_FLIGHT_MS_MAX || this.store.readOnly) return;
    this.refill ??= begin();
    this.refill.tick(step, (name) => status(name) === 'alive');
    if (!this.refill.isDone) return;
    this.refill = undefined;
    this.replicas.markRecovered();
    step.effects.push(log('info', 'recalled'));
  }

  told(step: Step, from: string, boot: string, message: MessageOf<'refillResponse'>): void {
    this.refill?.told(step, from, boot, message);
  }
}

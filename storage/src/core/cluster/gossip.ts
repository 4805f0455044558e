import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { SwimEffect, SwimMessage, SwimTimer } from '@circlet/shared/swim/contract.ts';
import { Swim } from '@circlet/shared/swim/swim.ts';
import { after, log, toPeer, type Step } from '../effects.ts';

/** Who of the members is alive, as the pods tell each other ({@link Swim}). */
export class Gossip {
  private readonly swim: Swim;
  private readonly isBack: (name: string) => void;
  /** Who has gossiped since there is this topology: only members do, on the disk that it names. */
  private readonly heard = new Set<string>();
  /** Whom this process has ever heard. */
  private readonly met = new Set<string>();
  private readonly self: string;

  constructor(self: string, random: () => number, isBack: (name: string) => void) {
    this.swim = new Swim({ self, random });
    this.isBack = isBack;
    this.self = self;
  }

  readonly status = (name: string) => this.swim.status(name);
  readonly isAlive = (name: string) => this.swim.status(name) === 'alive';
  /** As an operator's change may count on it: this process has met whom it calls alive. */
  readonly statusKnown = (name: string) => {
    const status = this.swim.status(name);
    return status !== 'alive' || name === this.self || this.met.has(name) ? status : 'suspect';
  };
  /** More than not to be known to be dead, as everybody is at first. */
  readonly isThere = (name: string) => this.heard.has(name) && this.isAlive(name);

  get members(): ReturnType<Swim['members']> {
    return this.swim.members();
  }

  adopt(step: Step, names: readonly string[]): void {
    this.heard.clear();
    this.swim.setRoster(names);
    this.perform(step, this.swim.start(step.now.monoMs));
  }

  receive(step: Step, from: string, wire: MessageOf<'swim'>): void {
    this.heard.add(from);
    const message = fromWire(wire);
    if (message !== undefined) this.perform(step, this.swim.receive(from, message, step.now.monoMs));
  }

  /** It said something, whatever it was. */
  heardOf(name: string): void {
    this.met.add(name);
  }

  timer(step: Step, timer: SwimTimer): void {
    this.perform(step, this.swim.timer(timer, step.now.monoMs));
  }

  unreachable(step: Step, name: string): void {
    this.perform(step, this.swim.unreachable(name, step.now.monoMs));
  }

  private perform(step: Step, effects: readonly SwimEffect[]): void {
    for (const effect of effects) {
      switch (effect.kind) {
        case 'send':
          step.effects.push(toPeer(effect.to, toWire(effect.message)));
          break;
        case 'schedule':
          step.effects.push(after(effect.afterMs, { kind: 'swim', timer: effect.timer }));
          break;
        case 'changed':
          step.effects.push(log('info', 'member_changed', { member: effect.name, status: effect.status }));
          if (effect.status === 'alive') this.isBack(effect.name);
          break;
        case 'notice':
          step.effects.push(log('warn', 'bad_gossip', { from: effect.from, reason: effect.notice }));
          break;
      }
    }
  }
}

function toWire(message: SwimMessage): MessageOf<'swim'> {
  return {
    kind: 'swim',
    step: message.kind,
    seq: message.seq,
    incarnation: message.incarnation,
    target: message.kind === 'pingRequest' ? [message.target] : [],
    reached: message.kind === 'pingReport' && message.reached,
    updates: message.updates,
  };
}

/** Undefined when the fields do not fit the step. */
function fromWire(wire: MessageOf<'swim'>): SwimMessage | undefined {
  const { seq, incarnation, updates } = wire;
  if (wire.step === 'pingReport')
    return { kind: 'pingReport', seq, incarnation, updates, reached: wire.reached };
  if (wire.step !== 'pingRequest') return { kind: wire.step, seq, incarnation, updates };
  const [target] = wire.target;
  return target === undefined ? undefined : { kind: 'pingRequest', seq, incarnation, updates, target };
}

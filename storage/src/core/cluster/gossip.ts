import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { SwimEffect, SwimMessage, SwimTimer } from '@circlet/shared/swim/contract.ts';
import { Swim } from '@circlet/shared/swim/swim.ts';
import { after, log, toPeer, type Cycle } from '../effects.ts';

/** Tracks which members are alive by running the gossip protocol ({@link Swim}) over the bus. */
export class Gossip {
  private readonly swim: Swim;
  private readonly onAlive: (name: string) => void;
  /**
   * The nodes that have gossiped under the current topology. Only members gossip, from the disk that the
   * topology names.
   */
  private readonly gossiped = new Set<string>();
  /** The peers from which this process has ever received a message. */
  private readonly seen = new Set<string>();
  private readonly self: string;

  constructor(self: string, random: () => number, onAlive: (name: string) => void) {
    this.swim = new Swim({ self, random });
    this.onAlive = onAlive;
    this.self = self;
  }

  readonly status = (name: string) => this.swim.status(name);
  readonly isAlive = (name: string) => this.swim.status(name) === 'alive';
  /**
   * Returns the status for validating an operator's change: a peer never seen by this process is suspect
   * rather than alive.
   */
  readonly confirmedStatus = (name: string) => {
    const status = this.swim.status(name);
    return status !== 'alive' || name === this.self || this.seen.has(name) ? status : 'suspect';
  };
  /**
   * Returns whether a member is alive and has gossiped under this topology. `isAlive` alone is true of every
   * member at first.
   */
  readonly isConfirmedAlive = (name: string) => this.gossiped.has(name) && this.isAlive(name);

  get members(): ReturnType<Swim['members']> {
    return this.swim.members();
  }

  adopt(cycle: Cycle, names: readonly string[]): void {
    this.gossiped.clear();
    this.swim.setRoster(names);
    this.perform(cycle, this.swim.start(cycle.now.monoMs));
  }

  receive(cycle: Cycle, from: string, wire: MessageOf<'swim'>): void {
    this.gossiped.add(from);
    const message = fromWire(wire);
    if (message !== undefined) this.perform(cycle, this.swim.receive(from, message, cycle.now.monoMs));
  }

  /** Records that a message of any kind arrived from this peer. */
  markSeen(name: string): void {
    this.seen.add(name);
  }

  timer(cycle: Cycle, timer: SwimTimer): void {
    this.perform(cycle, this.swim.timer(timer, cycle.now.monoMs));
  }

  unreachable(cycle: Cycle, name: string): void {
    this.perform(cycle, this.swim.unreachable(name, cycle.now.monoMs));
  }

  private perform(cycle: Cycle, effects: readonly SwimEffect[]): void {
    for (const effect of effects) {
      switch (effect.kind) {
        case 'send':
          cycle.effects.push(toPeer(effect.to, toWire(effect.message)));
          break;
        case 'schedule':
          cycle.effects.push(after(effect.afterMs, { kind: 'swim', timer: effect.timer }));
          break;
        case 'changed':
          cycle.effects.push(log('info', 'member_changed', { member: effect.name, status: effect.status }));
          if (effect.status === 'alive') this.onAlive(effect.name);
          break;
        case 'notice':
          cycle.effects.push(log('warn', 'bad_gossip', { from: effect.from, reason: effect.notice }));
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

/** Returns undefined if the fields do not fit the kind of message. */
function fromWire(wire: MessageOf<'swim'>): SwimMessage | undefined {
  const { seq, incarnation, updates } = wire;
  if (wire.step === 'pingReport')
    return { kind: 'pingReport', seq, incarnation, updates, reached: wire.reached };
  if (wire.step !== 'pingRequest') return { kind: wire.step, seq, incarnation, updates };
  const [target] = wire.target;
  return target === undefined ? undefined : { kind: 'pingRequest', seq, incarnation, updates, target };
}

import type { Liveness } from '@circlet/shared/swim/member.ts';
import { ChangeRefused } from '@circlet/shared/placement/change.ts';
import type { Ring, Topology, TopologyDigest } from '@circlet/shared/ring/topology.ts';
import { log, toPeer, type Step } from '../effects.ts';
import type { Reconfiguration } from './reconfiguration.ts';

export interface DrainView {
  readonly ring: Ring;
  readonly hintsHeld: number;
  readonly status: (name: string) => Liveness | undefined;
}

/**
 * This pod is to go for good, and not only to stop: it has itself leave by the same change as an operator would, serves until that
 * is done, and says `drained`, upon which its process ends.
 *
 * Its own word that it has left is not enough: without it there may be no majority left of those who chose the last topology. So
 * it waits until most members show that they are in it.
 */
export class Drain {
  /** What it does or waits for, in words for an operator; undefined when it is not to go. */
  step: string | undefined;
  private readonly name: string;
  private readonly informed = new Set<string>();
  private isOver = false;

  constructor(name: string) {
    this.name = name;
  }

  begin(): void {
    this.step ??= 'begins';
  }

  /** Once a second. What it returns was chosen and is to be adopted. */
  tick(turn: Step, view: DrainView, reconfiguration: Reconfiguration): Topology | undefined {
    if (this.step === undefined || this.isOver) return undefined;
    const { members, move } = view.ring.topology;
    const self = view.ring.member(this.name);
    if (self === undefined) {
      this.conclude(turn, view);
      return undefined;
    }
    this.informed.clear();
    const away = members.map(({ name }) => name).filter((name) => view.status(name) === 'down');
    if (2 * away.length >= members.length) {
      this.say(
        turn,
        `${away.length} of ${members.length} members are down, and most have to agree: start them`,
      );
    } else if (self.state === 'leaving') {
      const step = move?.phase === 'filling' ? 'others fetch what it has' : 'the others take over';
      this.say(turn, away.length === 0 ? step : `waits for ${away.join(', ')}: start what is down`);
    } else {
      return this.propose(turn, reconfiguration);
    }
    return undefined;
  }

  /** A pod answers from this topology. A later epoch may be another cluster's, and ours is soon learnt (`succession.ts`). */
  heard(name: string, topology: TopologyDigest, ring: Ring | undefined): void {
    if (topology === ring?.digest) this.informed.add(name);
  }

  private propose(step: Step, reconfiguration: Reconfiguration): Topology | undefined {
    try {
      const chosen = reconfiguration.leave(step);
      this.say(step, 'asks the members to let it leave');
      return chosen;
    } catch (error) {
      if (!(error instanceof ChangeRefused)) throw error;
      this.say(step, `cannot leave yet: ${error.message}`);
      return undefined;
    }
  }

  private conclude(step: Step, { ring, hintsHeld }: DrainView): void {
    if (hintsHeld > 0) {
      this.say(step, `is no member, and nobody fetched its hints (${hintsHeld}): stop it, and keep its disk`);
      return;
    }
    const { members } = ring.topology;
    const uninformed = members.filter(({ name }) => !this.informed.has(name));
    if (2 * uninformed.length < members.length) {
      this.isOver = true;
      step.effects.push(log('info', 'drained'));
      return;
    }
    this.say(step, 'has left, and waits until most members know');
    const sentMs = Math.floor(step.now.monoMs);
    for (const { name } of uninformed) step.effects.push(toPeer(name, { kind: 'heartbeat', id: 0, sentMs }));
  }

  private say(turn: Step, step: string): void {
    if (step === this.step) return;
    this.step = step;
    turn.effects.push(log('info', 'draining', { step }));
  }
}

import { unreachable } from '@circlet/shared/assert.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Liveness } from '@circlet/shared/swim/member.ts';
import type { ChangeAsk, ChangeTold } from '@circlet/shared/protocol/change.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { NODES_MAX } from '@circlet/shared/protocol/limits.ts';
import {
  begun,
  type Candidate,
  cancelled,
  type Change,
  ChangeRefused,
} from '@circlet/shared/placement/change.ts';
import { NO_TOPOLOGY, Ring, type Topology, type TopologyDigest } from '@circlet/shared/ring/topology.ts';

export type Called = MessageOf<'candidate'> | MessageOf<'volunteer'>;

/**
 * What operators ask of this member: what would come of a change, and that it be chosen. Pods that want to join say so
 * themselves, so that their disks and zones are what they are.
 */
export class Changes {
  private readonly clusterKey: SipKey;
  private readonly candidates = new Map<
    string,
    Called & { readonly atMs: number; readonly sinceMs: number }
  >();
  /** The last topologies that this life has adopted. */
  private readonly adopted: Adopted[] = [];
  private ring: Ring | undefined;

  constructor(clusterKey: SipKey) {
    this.clusterKey = clusterKey;
  }

  adopt(ring: Ring): void {
    const { epoch } = ring.topology;
    const ended = moveCancelled(this.ring?.topology, ring.topology);
    for (const of of this.adopted) of.isCancelled ||= of.epoch === ended?.since;
    // In an epoch that was missed, whoever called before it may have joined and been given rows.
    if (epoch !== (this.ring?.topology.epoch ?? 0) + 1) this.candidates.clear();
    this.ring = ring;
    this.adopted.push({ digest: ring.digest, epoch, isCancelled: false });
    if (this.adopted.length > ADOPTED_MAX) this.adopted.shift();
    for (const { name } of ring.topology.members) this.candidates.delete(name);
  }

  /** A pod wants to be in our topology, or to be elsewhere in it. */
  called(name: string, candidate: Called, nowMs: number): void {
    if (!this.candidates.has(name) && this.candidates.size >= NODES_MAX) return;
    const before = this.candidates.get(name);
    const goesOn = before?.disk === candidate.disk && this.isCalling(before.atMs, nowMs);
    const sinceMs = goesOn ? before.sinceMs : nowMs;
    this.candidates.set(name, { ...candidate, atMs: nowMs, sinceMs });
  }

  /**
   * The document of what pods want without an operator's doing: first that members stand where they say, then that whoever else calls is
   * taken in. Undefined when there is none, or not yet: those who call together move what they are to have once. Throws {@link ChangeRefused}.
   */
  unasked(nowMs: number): Topology | undefined {
    const calling = [...this.candidates].filter(([, { atMs }]) => this.isCalling(atMs, nowMs));
    const eager = calling.filter(([, { kind }]) => kind === 'volunteer');
    if (this.ring === undefined || eager.length === 0) return undefined;
    if (eager.some(([, { atMs, sinceMs }]) => atMs - sinceMs < TOGETHER_MS)) return undefined;
    const { topology } = this.ring;
    const members = eager.map(([name, { disk, zone, weight }]) => ({ name, disk, zone, weight }));
    const within = members.filter((of) => topology.members.some(({ disk }) => disk === of.disk));
    // The first to know its zone would be the only one outside that of all others, and be given a copy of everything.
    const unplaced = topology.members.filter(({ zone }) => zone === ZONE_UNKNOWN);
    const areZonesKnown = unplaced.length < topology.members.length || within.length === unplaced.length;
    if (within.length > 0 && areZonesKnown) return begun(topology, { kind: 'zones', of: within });
    const newcomers = members
      .filter((of) => !within.includes(of))
      .map((of) => (areZonesKnown ? of : { ...of, zone: ZONE_UNKNOWN }));
    return newcomers.length === 0 ? undefined : begun(topology, { kind: 'join', members: newcomers });
  }

  /** Whether no more than two calls in a row have failed to come. A move to one that has died would wait for it. */
  private isCalling(lastMs: number, nowMs: number): boolean {
    const everyMs = 1_000 * Math.ceil((this.ring?.topology.members.length ?? 1) / CALLS_PER_TICK);
    return nowMs - lastMs <= 3.5 * everyMs;
  }

  /** What to answer, and the document to propose, if any. `isRunning`: something has been proposed here already. */
  asked(
    ask: ChangeAsk,
    nowMs: number,
    status: StatusOf,
    isRunning: boolean,
  ): { readonly answer: Omit<ChangeTold, 'id'>; readonly proposes: Topology | undefined } {
    const { ring } = this;
    if (ring === undefined) return refusal('this pod has no topology yet');
    const { commits } = ask;
    const known = this.adopted.find(({ digest }) => digest === commits);
    if (known?.isCancelled === true) return refusal('it was begun, and cancelled since: plan it again');
    if (commits !== undefined && known !== undefined)
      return { answer: { ...told('chosen'), digest: commits }, proposes: undefined };
    if (commits !== undefined && isRunning)
      return { answer: { ...told('proposed'), digest: commits }, proposes: undefined };
    try {
      const topology = this.document(ring.topology, ask, nowMs, status);
      const { digest, bytes } = new Ring(topology, this.clusterKey);
      if (commits === undefined)
        return { answer: { ...told('planned'), digest, document: bytes }, proposes: undefined };
      if (commits !== digest) return refusal('the cluster has changed since this was planned: plan it again');
      return { answer: { ...told('proposed'), digest }, proposes: topology };
    } catch (error) {
      if (!(error instanceof ChangeRefused)) throw error;
      return refusal(error.message);
    }
  }

  private document(topology: Topology, ask: ChangeAsk, nowMs: number, status: StatusOf): Topology {
    const { verb, names, weight } = ask;
    switch (verb) {
      case 'cancel':
        return cancelled(topology);
      case 'join':
        return begun(topology, { kind: 'join', members: names.map((name) => this.candidate(name, nowMs)) });
      case 'leave':
        checkUp(names, status);
        return begun(topology, { kind: 'leave', names });
      case 'weight': {
        const [name] = names;
        if (name === undefined || names.length !== 1)
          throw new ChangeRefused('name one member and its weight');
        return begun(topology, { kind: 'weight', name, weight });
      }
      case 'replace':
        return begun(topology, this.replacement(names, nowMs, status));
      default:
        return unreachable(verb);
    }
  }

  private replacement([name, next, ...more]: readonly string[], nowMs: number, status: StatusOf): Change {
    if (name === undefined || next === undefined || more.length > 0)
      throw new ChangeRefused('name the member that goes and the pod that comes');
    const by = this.candidate(next, nowMs);
    const is = status(name);
    if (is === 'suspect') throw mayBeDown(name);
    return { kind: 'replace', name, by, isDead: is === 'down' };
  }

  private candidate(name: string, nowMs: number): Candidate {
    const called = this.candidates.get(name);
    if (called === undefined || nowMs - called.atMs > CALLED_MS) {
      const isMember = this.ring?.member(name) !== undefined;
      throw new ChangeRefused(
        isMember
          ? `${name} is a member already`
          : `no pod called ${name} with an empty disk has asked to join: start it so, unless its disk, or the backup on it, has what nobody else has`,
      );
    }
    const { disk, zone, weight } = called;
    return { name, disk, zone, weight };
  }
}

interface Adopted {
  readonly digest: TopologyDigest;
  readonly epoch: number;
  /** It began a move that was cancelled. */
  isCancelled: boolean;
}

/** Only a cancelled move ends in the step behind its filling. Whoever has missed steps does not know. */
function moveCancelled(before: Topology | undefined, after: Topology): Topology['move'] {
  const isOver = before?.move?.phase === 'filling' && after.move === undefined;
  return isOver && after.epoch === before.epoch + 1 ? before.move : undefined;
}

type StatusOf = (name: string) => Liveness | undefined;

/** Taken for alive, it would have to hand over what it has, and the change wait for that for ever. */
const mayBeDown = (name: string) =>
  new ChangeRefused(`${name} does not answer, and may be down: ask again in some seconds`);

function checkUp(names: readonly string[], status: StatusOf): void {
  const suspect = names.find((name) => status(name) === 'suspect');
  if (suspect !== undefined) throw mayBeDown(suspect);
  const dead = names.find((name) => status(name) === 'down');
  if (dead === undefined) return;
  throw new ChangeRefused(
    `${dead} is down, and has to hand over what it has before it leaves: start it, or replace it by a pod with an empty disk`,
  );
}

function told(status: ChangeTold['status']): Omit<ChangeTold, 'id'> {
  return { status, digest: NO_TOPOLOGY, document: new Uint8Array(0), reason: '' };
}

function refusal(reason: string): { answer: Omit<ChangeTold, 'id'>; proposes: undefined } {
  return { answer: { ...told('refused'), reason: reason.slice(0, REASON_MAX) }, proposes: undefined };
}

export const CALLS_PER_TICK = 8;
/** What a pod says that was not told its zone. */
export const ZONE_UNKNOWN = 'default';
const ADOPTED_MAX = 16;
const REASON_MAX = 200;
/** Pods that are started together come up within seconds of each other. */
const TOGETHER_MS = 10_000;
/** Pods call every second or every few. */
const CALLED_MS = 30_000;

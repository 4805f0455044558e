import { unreachable } from '@circlet/shared/assert.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Liveness } from '@circlet/shared/swim/member.ts';
import type {
  ChangeRequestMessage,
  ChangeResponse,
  RemoveRequestMessage,
  ReplicasRequestMessage,
} from '@circlet/shared/protocol/operator-node/change-request.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { NODES_MAX } from '@circlet/shared/protocol/limits.ts';
import {
  beginChange,
  type Candidate,
  cancelChange,
  type Change,
  ChangeRefused,
} from '@circlet/shared/placement/change.ts';
import { NO_TOPOLOGY, Ring, type Topology, type TopologyDigest } from '@circlet/shared/ring/topology.ts';

export type Announcement = MessageOf<'candidate'> | MessageOf<'volunteer'>;
export type PlanRequest =
  MessageOf<'changeRequest'> | MessageOf<'replicasRequest'> | MessageOf<'removeRequest'>;
type Requested = ChangeRequestMessage | ReplicasRequestMessage | RemoveRequestMessage;

/**
 * Plans topology changes: those that an operator requests, and automatic joins and zone corrections. A node
 * that wants to join announces itself, so its disk id and zone come from the node and not from the operator.
 */
export class ChangePlanner {
  private readonly clusterKey: SipKey;
  private readonly candidates = new Map<
    string,
    Announcement & { readonly atMs: number; readonly sinceMs: number }
  >();
  /** The most recent topologies adopted since boot. */
  private readonly adopted: AdoptedTopology[] = [];
  private ring: Ring | undefined;

  constructor(clusterKey: SipKey) {
    this.clusterKey = clusterKey;
  }

  adopt(ring: Ring): void {
    const { epoch } = ring.topology;
    const ended = cancelledMove(this.ring?.topology, ring.topology);
    for (const each of this.adopted) each.isCancelled ||= each.epoch === ended?.since;
    // After a missed epoch, an earlier candidate may have joined and received rows, so it is no longer known
    // to be empty.
    if (epoch !== (this.ring?.topology.epoch ?? 0) + 1) this.candidates.clear();
    this.ring = ring;
    this.adopted.push({ digest: ring.digest, epoch, isCancelled: false });
    if (this.adopted.length > ADOPTED_MAX) this.adopted.shift();
    for (const { name } of ring.topology.members) this.candidates.delete(name);
  }

  /** Records the announcement of a node that wants to join, or to change its zone. */
  onAnnouncement(name: string, candidate: Announcement, nowMs: number): void {
    if (!this.candidates.has(name) && this.candidates.size >= NODES_MAX) return;
    const before = this.candidates.get(name);
    const isContinuous = before?.disk === candidate.disk && this.isAnnouncing(before.atMs, nowMs);
    const sinceMs = isContinuous ? before.sinceMs : nowMs;
    this.candidates.set(name, { ...candidate, atMs: nowMs, sinceMs });
  }

  /**
   * Returns the topology that volunteers ask for: zone corrections first, then joins. Waits until every
   * volunteer has announced itself for a while, so that nodes that start together cause one move. Throws
   * {@link ChangeRefused}.
   */
  planAutomatic(nowMs: number): Topology | undefined {
    const active = [...this.candidates].filter(([, { atMs }]) => this.isAnnouncing(atMs, nowMs));
    const volunteers = active.filter(([, { kind }]) => kind === 'volunteer');
    if (this.ring === undefined || volunteers.length === 0) return undefined;
    if (volunteers.some(([, { atMs, sinceMs }]) => atMs - sinceMs < TOGETHER_MS)) return undefined;
    const { topology } = this.ring;
    const members = volunteers.map(([name, { disk, zone, weight }]) => ({ name, disk, zone, weight }));
    const existing = members.filter((each) => topology.members.some(({ disk }) => disk === each.disk));
    // The first member to get a zone would be alone in it, and would be given a copy of everything.
    const unplaced = topology.members.filter(({ zone }) => zone === ZONE_UNKNOWN);
    const areZonesKnown = unplaced.length < topology.members.length || existing.length === unplaced.length;
    if (existing.length > 0 && areZonesKnown)
      return beginChange(topology, { kind: 'zones', members: existing });
    const newcomers = members
      .filter((each) => !existing.includes(each))
      .map((each) => (areZonesKnown ? each : { ...each, zone: ZONE_UNKNOWN }));
    return newcomers.length === 0 ? undefined : beginChange(topology, { kind: 'join', members: newcomers });
  }

  /**
   * Returns whether at most two announcements in a row were missed. A move to a dead node would wait for it
   * indefinitely.
   */
  private isAnnouncing(lastMs: number, nowMs: number): boolean {
    const everyMs = 1_000 * Math.ceil((this.ring?.topology.members.length ?? 1) / ANNOUNCEMENTS_PER_TICK);
    return nowMs - lastMs <= 3.5 * everyMs;
  }

  /** Returns the response to an operator's request, and the topology to propose, if any. */
  planRequested(
    request: Requested,
    nowMs: number,
    status: StatusOf,
    isProposing: boolean,
  ): { readonly response: Omit<ChangeResponse, 'id'>; readonly proposal: Topology | undefined } {
    const { ring } = this;
    if (ring === undefined) return refusal('this node has no topology yet');
    const { commits } = request;
    const known = this.adopted.find(({ digest }) => digest === commits);
    if (known?.isCancelled === true)
      return refusal('this change was started and then cancelled: plan it again');
    if (commits !== undefined && known !== undefined)
      return { response: { ...responseOf('chosen'), digest: commits }, proposal: undefined };
    if (commits !== undefined && isProposing)
      return { response: { ...responseOf('proposed'), digest: commits }, proposal: undefined };
    try {
      const topology = this.plan(ring.topology, request, nowMs, status);
      const { digest, bytes } = new Ring(topology, this.clusterKey);
      if (commits === undefined)
        return { response: { ...responseOf('planned'), digest, document: bytes }, proposal: undefined };
      if (commits !== digest)
        return refusal(
          'the cluster has changed since this was planned, or the digest is of another change: plan it again',
        );
      return { response: { ...responseOf('proposed'), digest }, proposal: topology };
    } catch (error) {
      if (!(error instanceof ChangeRefused)) throw error;
      return refusal(error.message);
    }
  }

  private plan(topology: Topology, request: Requested, nowMs: number, status: StatusOf): Topology {
    if ('replicas' in request) return beginChange(topology, { kind: 'replicas', replicas: request.replicas });
    if (!('verb' in request)) {
      checkDown(request.names, status);
      return beginChange(topology, { kind: 'remove', names: request.names });
    }
    const { verb, names, weight } = request;
    switch (verb) {
      case 'cancel':
        return cancelChange(topology);
      case 'join':
        return beginChange(topology, {
          kind: 'join',
          members: names.map((name) => this.candidate(name, nowMs)),
        });
      case 'leave':
        checkUp(
          names.filter((name) => this.ring?.isRemoved(name) !== true),
          status,
        );
        return beginChange(topology, { kind: 'leave', names });
      case 'weight': {
        const [name] = names;
        if (name === undefined || names.length !== 1)
          throw new ChangeRefused('name one member and its weight');
        return beginChange(topology, { kind: 'weight', name, weight });
      }
      case 'replace':
        return beginChange(topology, this.replacement(names, nowMs, status));
      default:
        return unreachable(verb);
    }
  }

  private replacement([name, next, ...more]: readonly string[], nowMs: number, status: StatusOf): Change {
    if (name === undefined || next === undefined || more.length > 0)
      throw new ChangeRefused('name the member to replace and the node that replaces it');
    const by = this.candidate(next, nowMs);
    const liveness = status(name);
    if (liveness === 'suspect') throw mayBeDown(name);
    return { kind: 'replace', name, by, isDead: liveness === 'down' };
  }

  private candidate(name: string, nowMs: number): Candidate {
    const announcement = this.candidates.get(name);
    if (announcement === undefined || nowMs - announcement.atMs > ANNOUNCEMENT_TTL_MS) {
      const isMember = this.ring?.member(name) !== undefined;
      throw new ChangeRefused(
        isMember
          ? `${name} is a member already`
          : `no node called ${name} has asked to join: start it with an empty disk, unless its disk or restored backup has the only copy of some data`,
      );
    }
    const { disk, zone, weight } = announcement;
    return { name, disk, zone, weight };
  }
}

interface AdoptedTopology {
  readonly digest: TopologyDigest;
  readonly epoch: number;
  /** This topology began a move that was later cancelled. */
  isCancelled: boolean;
}

/**
 * Returns the move that `after` cancelled. Only a cancelled move ends directly after filling; after missed
 * epochs it is unknown.
 */
function cancelledMove(before: Topology | undefined, after: Topology): Topology['move'] {
  const isOver = before?.move?.phase === 'filling' && after.move === undefined;
  return isOver && after.epoch === before.epoch + 1 ? before.move : undefined;
}

type StatusOf = (name: string) => Liveness | undefined;

/** If a dead node were treated as alive, the change would wait forever for it to hand over its data. */
const mayBeDown = (name: string) =>
  new ChangeRefused(`${name} does not answer, and may be down: try again in a few seconds`);

function checkUp(names: readonly string[], status: StatusOf): void {
  const suspect = names.find((name) => status(name) === 'suspect');
  if (suspect !== undefined) throw mayBeDown(suspect);
  const dead = names.find((name) => status(name) === 'down');
  if (dead === undefined) return;
  throw new ChangeRefused(
    `${dead} is down, and must hand over its data before it leaves: start it or, if it is dead for good, use remove or replace`,
  );
}

function checkDown(names: readonly string[], status: StatusOf): void {
  const suspect = names.find((name) => status(name) === 'suspect');
  if (suspect !== undefined) throw mayBeDown(suspect);
  const alive = names.find((name) => status(name) === 'alive');
  if (alive !== undefined)
    throw new ChangeRefused(
      `${alive} is up, and only a dead member can be removed: use leave, which hands over its data`,
    );
}

function responseOf(status: ChangeResponse['status']): Omit<ChangeResponse, 'id'> {
  return { status, digest: NO_TOPOLOGY, document: new Uint8Array(0), reason: '' };
}

function refusal(reason: string): { response: Omit<ChangeResponse, 'id'>; proposal: undefined } {
  return { response: { ...responseOf('refused'), reason: reason.slice(0, REASON_MAX) }, proposal: undefined };
}

export const ANNOUNCEMENTS_PER_TICK = 8;
/** The zone of a node that was not configured with one. */
export const ZONE_UNKNOWN = 'default';
const ADOPTED_MAX = 16;
const REASON_MAX = 200;
/** Nodes that are started together come up within seconds of each other. */
const TOGETHER_MS = 10_000;
/** How long an announcement is valid. Nodes repeat it every few seconds. */
const ANNOUNCEMENT_TTL_MS = 30_000;

import type { Liveness } from '@circlet/shared/swim/member.ts';
import { ChangeRefused, checkLeave } from '@circlet/shared/placement/change.ts';
import type { Ring, Topology, TopologyDigest } from '@circlet/shared/ring/topology.ts';
import { log, toPeer, type Cycle } from '../effects.ts';
import type { Reconfiguration } from './reconfiguration.ts';

export interface DrainView {
  readonly ring: Ring;
  readonly hintsHeld: number;
  readonly status: (name: string) => Liveness | undefined;
}

/**
 * Removes this node from the cluster permanently. The node proposes the same `leave` change as an operator
 * would, together with the members that are draining too, so that none hands data to another. It serves until the move is complete, and logs `drained`, at which its process exits.
 *
 * It is not enough that the node knows it has left: without it, fewer than a majority of the voters who chose
 * the last topology may remain. So it waits until most members have adopted that topology.
 */
export class Drain {
  /** What the drain is doing or waiting for, in words for an operator. Undefined when not draining. */
  status: string | undefined;
  /** Why the members do not let the node leave. If that `isFinal`, waiting does not help. */
  refusal: { readonly reason: string; readonly isFinal: boolean } | undefined;
  private readonly name: string;
  private readonly informed = new Set<string>();
  private isOver = false;
  /** When each other member last said that it is draining. */
  private readonly peersMs = new Map<string, number>();
  /** When this node began to drain, or last learned that another has. */
  private newestMs: number | undefined;

  constructor(name: string) {
    this.name = name;
  }

  begin(): void {
    this.status ??= 'begins';
  }

  onPeerDraining(name: string, nowMs: number): void {
    if (!this.isPeerDraining(name, nowMs) && this.newestMs !== undefined) this.newestMs = nowMs;
    this.peersMs.set(name, nowMs);
  }

  private isPeerDraining(name: string, nowMs: number): boolean {
    return nowMs - (this.peersMs.get(name) ?? Number.NEGATIVE_INFINITY) < ANNOUNCEMENT_MS;
  }

  /** Runs once a second. Returns a topology that was chosen and must be adopted. */
  tick(cycle: Cycle, view: DrainView, reconfiguration: Reconfiguration | undefined): Topology | undefined {
    if (this.status === undefined || this.isOver) return undefined;
    this.refusal = undefined;
    const { members, move } = view.ring.topology;
    const self = view.ring.member(this.name);
    if (self === undefined) {
      this.conclude(cycle, view);
      return undefined;
    }
    this.informed.clear();
    const down = members
      .map(({ name }) => name)
      .filter((name) => view.status(name) === 'down' && !view.ring.isRemoved(name));
    if (2 * down.length >= members.length) {
      this.report(
        cycle,
        `${down.length} of ${members.length} members are down, and a majority must agree: start them`,
      );
    } else if (self.state === 'leaving') {
      const phase =
        move?.phase === 'filling' ? 'the new owners are fetching its data' : 'the new owners are taking over';
      this.report(
        cycle,
        down.length === 0 ? phase : `waits for ${down.join(', ')}: start or remove the members that are down`,
      );
    } else {
      return this.propose(cycle, view.ring, reconfiguration);
    }
    return undefined;
  }

  /**
   * Records a member's heartbeat. Only our own topology counts, because a later epoch may belong to another
   * generation.
   */
  onHeartbeatAck(name: string, topology: TopologyDigest, ring: Ring | undefined): void {
    if (topology === ring?.digest) this.informed.add(name);
  }

  private propose(
    cycle: Cycle,
    { topology }: Ring,
    reconfiguration: Reconfiguration | undefined,
  ): Topology | undefined {
    const { monoMs } = cycle.now;
    const names = topology.members.map(({ name }) => name);
    for (const name of names) if (name !== this.name) cycle.effects.push(toPeer(name, { kind: 'draining' }));
    this.newestMs ??= monoMs;
    // If not all can leave, as many go as can. The others then learn why they cannot.
    const draining = names.filter((name) => name === this.name || this.isPeerDraining(name, monoMs));
    const leaving = draining.slice(-Math.max(1, names.length - topology.replicas));
    // One proposes for all, but each checks the change, so that it can report a refusal.
    const isProposer = monoMs - this.newestMs >= GATHER_MS && leaving.at(-1) === this.name;
    try {
      if (!isProposer) checkLeave(topology, [this.name]);
      const chosen = isProposer ? reconfiguration?.leave(cycle, leaving) : undefined;
      this.report(cycle, 'asks the members to let it leave');
      return chosen;
    } catch (error) {
      if (!(error instanceof ChangeRefused)) throw error;
      const isFinal = topology.move === undefined && names.length <= topology.replicas;
      this.refusal = { reason: error.message, isFinal };
      this.report(cycle, `cannot leave yet: ${error.message}`);
      return undefined;
    }
  }

  private conclude(cycle: Cycle, { ring, hintsHeld }: DrainView): void {
    if (hintsHeld > 0) {
      this.report(
        cycle,
        `is no member, and its hints (${hintsHeld}) were not delivered: stop it, and keep its disk`,
      );
      return;
    }
    const { members } = ring.topology;
    const uninformed = members.filter(({ name }) => !this.informed.has(name));
    if (2 * uninformed.length < members.length) {
      this.isOver = true;
      cycle.effects.push(log('info', 'drained'));
      return;
    }
    this.report(cycle, 'has left, and waits until a majority has the new topology');
    const sentMs = Math.floor(cycle.now.monoMs);
    for (const { name } of uninformed) cycle.effects.push(toPeer(name, { kind: 'heartbeat', id: 0, sentMs }));
  }

  private report(cycle: Cycle, status: string): void {
    if (status === this.status) return;
    this.status = status;
    // Both names are released.
    cycle.effects.push(log('info', 'draining', { step: status, cycle: status }));
  }
}

/** Pods that are scaled away together get their signals within seconds of each other. */
const GATHER_MS = 3_000;
/** A draining node says so every second. */
const ANNOUNCEMENT_MS = 2_500;

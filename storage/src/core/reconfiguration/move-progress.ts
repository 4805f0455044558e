import type { Liveness } from '@circlet/shared/swim/member.ts';
import { finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import { isRemoved, type Ring, type Topology, votersOf } from '@circlet/shared/ring/topology.ts';
import { toPeer, type Cycle } from '../effects.ts';

/**
 * Advances a move from one phase to the next (rule 10).
 *
 * Once a second, every member reports whether it is ready to the first live voter, which proposes the next
 * topology when all are. A report travels in a frame that names the sender's topology, which the sender has
 * on disk, so it also acknowledges the previous phase. A member that is down delays the move but no write,
 * until an operator removes it.
 */
export class MoveProgress {
  private readonly name: string;
  private readonly ring: Ring;
  /** When each member last reported that it is ready. */
  private readonly readyMs = new Map<string, number>();

  constructor(name: string, ring: Ring) {
    this.name = name;
    this.ring = ring;
  }

  /** Records the report of a member in our topology. */
  onReport(from: string, isDone: boolean, nowMs: number): void {
    if (isDone && this.ring.member(from) !== undefined) this.readyMs.set(from, nowMs);
    else this.readyMs.delete(from);
  }

  /** Returns the first live voter, which proposes the steps that follow from the topology. */
  leader(status: (name: string) => Liveness | undefined): string {
    const isLive = (name: string) => name === this.name || status(name) === 'alive';
    return votersOf(this.ring.topology).find(({ name }) => isLive(name))?.name ?? this.name;
  }

  /**
   * Runs once a second. Returns the topology to propose, if this node leads the move and all members are
   * ready.
   */
  tick(cycle: Cycle, isDone: boolean, status: (name: string) => Liveness | undefined): Topology | undefined {
    const { name, ring } = this;
    const { topology } = ring;
    if (topology.move === undefined) return undefined;
    const leader = this.leader(status);
    if (leader !== name) {
      cycle.effects.push(toPeer(leader, { kind: 'moved', isDone }));
      return undefined;
    }
    const { monoMs } = cycle.now;
    this.onReport(name, isDone, monoMs);
    const isReady = (each: string) =>
      monoMs - (this.readyMs.get(each) ?? Number.NEGATIVE_INFINITY) < READY_MS;
    // A lost disk is refilled first, because its slots rely on the other replicas until then.
    const members = topology.members.filter((each) => !isRemoved(each));
    if (!members.every((each) => each.state !== 'refilling' && isReady(each.name))) return undefined;
    return topology.move.phase === 'filling' ? switchReads(topology) : finishChange(topology);
  }
}

/** A report expires after this long, because the member may have received hints since. */
const READY_MS = 4_000;

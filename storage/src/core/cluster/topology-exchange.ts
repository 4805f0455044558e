import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { decodeTopology, NO_TOPOLOGY, type Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { send, type Cycle } from '../effects.ts';
import type { Readiness } from './readiness.ts';
import type { SplitBrainGuard } from './split-brain-guard.ts';

interface NodeIdentity {
  readonly name: string;
  readonly boot: string;
  readonly cluster: string;
}

/**
 * Brings two processes to the same topology before they exchange anything else: the one that is behind gets
 * it (rule 11).
 */
export class TopologyExchange {
  private readonly self: NodeIdentity;
  private readonly guard: SplitBrainGuard;
  /** Whether this node is no member and has no data, except from a backup. */
  private readonly isBlank: () => boolean;
  private readonly readiness: Readiness;
  private readonly learn: (topology: Topology) => void;
  private ring: Ring | undefined;
  private isMember = false;

  constructor(
    self: NodeIdentity,
    guard: SplitBrainGuard,
    isBlank: () => boolean,
    readiness: Readiness,
    learn: (topology: Topology) => void,
  ) {
    this.self = self;
    this.guard = guard;
    this.isBlank = isBlank;
    this.readiness = readiness;
    this.learn = learn;
  }

  adopt(ring: Ring, isMember: boolean): void {
    this.ring = ring;
    this.isMember = isMember;
  }

  /**
   * Returns whether the sender uses our topology. If not, sends ours when the sender is behind, and otherwise
   * requests the sender's. With different topologies of one epoch, a coordinator counts as behind, because it
   * only learns topologies; a storage node must send its own for comparison.
   */
  isShared(cycle: Cycle, from: FrameHeader): boolean {
    const epoch = this.ring?.topology.epoch ?? 0;
    if (from.epoch === epoch && from.topology === (this.ring?.digest ?? NO_TOPOLOGY)) return true;
    const isBehind = from.epoch < epoch || (from.epoch === epoch && from.role === 'coordinator');
    if (isBehind) this.sendTopology(cycle, from);
    else this.requestTopology(cycle, from);
    return false;
  }

  requestTopology(cycle: Cycle, to: FrameHeader): void {
    cycle.effects.push(send(addressOf(to), { kind: 'topologyRequest' }));
  }

  sendTopology(cycle: Cycle, to: FrameHeader): void {
    const { ring, isMember } = this;
    // Stay silent if our name belongs to another disk in this topology: receivers count responses by node
    // name.
    if (ring === undefined || (ring.member(this.self.name) !== undefined && !isMember)) return;
    cycle.effects.push(send(addressOf(to), { kind: 'topologyResponse', document: ring.bytes }));
  }

  onTopologyResponse(cycle: Cycle, from: FrameHeader, document: Uint8Array): void {
    const topology = decodeTopology(document);
    // A response addressed to an earlier boot may come from a cluster that no longer exists.
    if (topology.cluster !== this.self.cluster || from.toBoot !== this.self.boot) return;
    const ours = this.ring?.topology;
    if (ours === undefined) {
      // Only a member is trusted for a first topology: a coordinator or a non-member may remember a cluster
      // that no longer exists.
      const isMember = topology.members.some(({ name }) => name === from.name);
      if (from.role === 'storage' && isMember) this.learn(topology);
    } else if (topology.generation !== ours.generation) {
      this.onOtherGeneration(cycle, from, topology);
    } else if (topology.epoch > ours.epoch) {
      this.learn(topology);
    } else if (topology.epoch === ours.epoch && from.role === 'storage') {
      this.guard.compare(cycle, from.name, topology);
      this.readiness.logIfChanged();
    }
  }

  /**
   * Handles a topology of another generation. Ours is sent back, since a sender with a higher epoch would
   * never request it.
   */
  private onOtherGeneration(cycle: Cycle, from: FrameHeader, topology: Topology): void {
    if (!this.guard.isOfOtherGeneration(from, cycle)) this.sendTopology(cycle, from);
    if (from.role !== 'storage' || !this.guard.onOtherGeneration(cycle, from, topology)) return;
    // A non-member with no data of its own simply switches to the other generation.
    if (this.isBlank()) this.learn(topology);
    else this.guard.stop(cycle, topology);
    this.readiness.logIfChanged();
  }
}

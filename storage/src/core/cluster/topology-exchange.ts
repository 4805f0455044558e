import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { decodeTopology, NO_TOPOLOGY, type Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { send, type Step } from '../effects.ts';
import type { Reconfiguration } from '../reconfiguration/reconfiguration.ts';
import type { Readiness } from './readiness.ts';
import type { SplitBrainGuard } from './split-brain-guard.ts';

interface Self {
  readonly name: string;
  readonly boot: string;
  readonly cluster: string;
}

/** Who is behind gets the document before anything else is said: two pods act together on one topology (rule 11). */
export class TopologyExchange {
  private readonly self: Self;
  private readonly standing: SplitBrainGuard;
  private readonly reconfiguration: Reconfiguration;
  private readonly readiness: Readiness;
  private readonly learn: (topology: Topology) => void;
  private ring: Ring | undefined;
  private isMember = false;

  constructor(
    self: Self,
    standing: SplitBrainGuard,
    reconfiguration: Reconfiguration,
    readiness: Readiness,
    learn: (topology: Topology) => void,
  ) {
    this.self = self;
    this.standing = standing;
    this.reconfiguration = reconfiguration;
    this.readiness = readiness;
    this.learn = learn;
  }

  adopt(ring: Ring, isMember: boolean): void {
    this.ring = ring;
    this.isMember = isMember;
  }

  /**
   * Whether the sender acts on our topology; if not, the one who is behind gets the document. With two documents of one
   * epoch a coordinator is behind, for it can only have learnt one, and a storage pod has to show its own.
   */
  isShared(step: Step, from: FrameHeader): boolean {
    const epoch = this.ring?.topology.epoch ?? 0;
    if (from.epoch === epoch && from.topology === (this.ring?.digest ?? NO_TOPOLOGY)) return true;
    const isBehind = from.epoch < epoch || (from.epoch === epoch && from.role === 'coordinator');
    if (isBehind) this.tell(step, from);
    else this.ask(step, from);
    return false;
  }

  ask(step: Step, whom: FrameHeader): void {
    step.effects.push(send(addressOf(whom), { kind: 'topologyRequest' }));
  }

  tell(step: Step, to: FrameHeader): void {
    const { ring, isMember } = this;
    // Where our name is another disk's, it is for that one to speak: who is told counts by names.
    if (ring === undefined || (ring.member(this.self.name) !== undefined && !isMember)) return;
    step.effects.push(send(addressOf(to), { kind: 'topologyResponse', document: ring.bytes }));
  }

  told(step: Step, from: FrameHeader, document: Uint8Array): void {
    const topology = decodeTopology(document);
    // What an earlier life was told may come from a cluster that is gone.
    if (topology.cluster !== this.self.cluster || from.toBoot !== this.self.boot) return;
    const ours = this.ring?.topology;
    if (ours === undefined) {
      // So may what a coordinator knows, or a pod that never joined. A cluster that lives has a disk that can say so.
      const isMember = topology.members.some(({ name }) => name === from.name);
      if (from.role === 'storage' && isMember) this.learn(topology);
    } else if (topology.generation !== ours.generation) {
      this.toldAnother(step, from, topology);
    } else if (topology.epoch > ours.epoch) {
      this.learn(topology);
    } else if (topology.epoch === ours.epoch && from.role === 'storage') {
      this.standing.compare(step, from.name, topology);
      this.readiness.observe();
    }
  }

  /** It is told ours: by its epoch it may take itself for ahead, and would never ask. */
  private toldAnother(step: Step, from: FrameHeader, topology: Topology): void {
    if (!this.standing.isStranger(from, step)) this.tell(step, from);
    if (from.role !== 'storage' || !this.standing.parted(step, from, topology)) return;
    // Who has nothing, and no part in what it follows, goes over.
    if (this.reconfiguration.isFree) this.learn(topology);
    else this.standing.stop(step, topology);
    this.readiness.observe();
  }
}

import { must } from '@circlet/shared/assert.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TopologySightings } from '@circlet/shared/ring/topology-sightings.ts';
import { encodeTopology, type Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { log, type Step } from '../effects.ts';

/**
 * Whether this pod may act on the topology that it has, by what other storage pods tell of theirs (protocol.md, rule 11):
 *
 * - One of our incarnation and epoch that differs: two majorities may be at work. We stop for good, whatever the cause.
 * - One of another incarnation: a cluster of our name was wiped, and one was founded since. When more act on the other, ours
 *   is the one that was wiped, and we stop for as long as that is so.
 */
export class SplitBrainGuard {
  private readonly self: string;
  private readonly census = new TopologySightings();
  private ring: Ring | undefined;
  /** On which more pods act than on ours. */
  private rival: Topology | undefined;
  private conflicted = false;

  constructor(self: string) {
    this.self = self;
  }

  get isConflicted(): boolean {
    return this.conflicted;
  }

  get isFormer(): boolean {
    return this.rival !== undefined;
  }

  adopt(ring: Ring, isMember: boolean, step: Step): void {
    this.ring = ring;
    this.rival = undefined;
    if (isMember) this.joined(this.self, step);
  }

  /** It acts on our topology. */
  joined(name: string, { now }: Step): void {
    const { ring, rival } = this;
    if (ring === undefined) return;
    this.census.heard(name, ring.topology.generation, ring.digest, now.monoMs);
    if (rival !== undefined && !this.isOutnumberedBy(rival)) this.rival = undefined;
  }

  /** Its document is another one of our epoch. */
  compare(step: Step, name: string, topology: Topology): void {
    const { bytes, topology: ours } = must(this.ring, 'a pod that compares has a topology');
    if (this.conflicted || equalBytes(encodeTopology(topology), bytes)) return;
    this.conflicted = true;
    step.effects.push(log('alarm', 'topology_conflict', { epoch: ours.epoch, with: name }));
  }

  /** Whether it has told lately that its topology is of another incarnation: there is nothing to say to each other. */
  isStranger({ name, topology }: FrameHeader, { now }: Step): boolean {
    const incarnation = this.census.incarnationOf(name, topology, now.monoMs - TOLD_AGAIN_MS);
    return incarnation !== undefined && incarnation !== this.ring?.topology.generation;
  }

  /** Its topology is of another incarnation; whether ours gives way. */
  parted(step: Step, { name, topology: digest }: FrameHeader, topology: Topology): boolean {
    if (this.census.incarnationOf(name, digest, Number.NEGATIVE_INFINITY) === undefined)
      step.effects.push(log('warn', 'topology_of_another_cluster', { from: name }));
    this.census.heard(name, topology.generation, digest, step.now.monoMs);
    return this.isOutnumberedBy(topology);
  }

  stop(step: Step, rival: Topology): void {
    if (this.rival === undefined)
      step.effects.push(log('alarm', 'disk_of_former_cluster', { reason: WHAT_TO_DO }));
    this.rival = rival;
  }

  /** In a large cluster minutes pass until a pod has heard all others: what each said last counts, however long ago. */
  private isOutnumberedBy(rival: Topology): boolean {
    const { topology } = must(this.ring, 'a pod that compares has a topology');
    return this.census.isOutnumbered(topology, rival, Number.NEGATIVE_INFINITY);
  }
}

/** Who acts on another incarnation goes on sending what it takes for its peers. */
const TOLD_AGAIN_MS = 2_000;
const WHAT_TO_DO =
  'this disk is of a cluster that was wiped, and another one of its name was founded since: ' +
  'to have this pod join that one, start it with an empty data directory';

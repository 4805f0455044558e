import { must } from '@circlet/shared/assert.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { TopologySightings } from '@circlet/shared/ring/topology-sightings.ts';
import { encodeTopology, type Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { log, type Cycle } from '../effects.ts';

/**
 * Decides whether this node may act on its topology, given the topologies that other storage nodes report
 * (rule 11):
 *
 * - A different topology of the same generation and epoch means that two majorities may be at work. The node
 *   stops serving for the rest of this boot, whatever the cause.
 * - A topology of another generation means that a cluster of this name was wiped and founded again. If more
 *   nodes use the other generation, ours is the wiped one, and the node stops serving for as long as that is
 *   so.
 */
export class SplitBrainGuard {
  private readonly self: string;
  private readonly sightings = new TopologySightings();
  private ring: Ring | undefined;
  /** A topology of another generation that more nodes use than ours. */
  private rival: Topology | undefined;
  private conflicted = false;

  constructor(self: string) {
    this.self = self;
  }

  get isConflicted(): boolean {
    return this.conflicted;
  }

  get isOfFormerCluster(): boolean {
    return this.rival !== undefined;
  }

  adopt(ring: Ring, isMember: boolean, cycle: Cycle): void {
    this.ring = ring;
    this.rival = undefined;
    if (isMember) this.onSameTopology(this.self, cycle);
  }

  /** Records that a node uses our topology. */
  onSameTopology(name: string, { now }: Cycle): void {
    const { ring, rival } = this;
    if (ring === undefined) return;
    this.sightings.record(name, ring.topology.generation, ring.digest, now.monoMs);
    if (rival !== undefined && !this.isOutnumberedBy(rival)) this.rival = undefined;
  }

  /** Compares a peer's topology of our epoch with ours, and raises a conflict if they differ. */
  compare(cycle: Cycle, name: string, topology: Topology): void {
    const { bytes, topology: ours } = must(this.ring, 'a node that compares topologies has one');
    if (this.conflicted || equalBytes(encodeTopology(topology), bytes)) return;
    this.conflicted = true;
    cycle.effects.push(log('alarm', 'topology_conflict', { epoch: ours.epoch, with: name }));
  }

  /**
   * Returns whether the sender recently reported a topology of another generation. Its messages are then
   * ignored.
   */
  isOfOtherGeneration({ name, topology }: FrameHeader, { now }: Cycle): boolean {
    const generation = this.sightings.generationOf(name, topology, now.monoMs - RECENT_MS);
    return generation !== undefined && generation !== this.ring?.topology.generation;
  }

  /**
   * Records that a peer uses a topology of another generation. Returns whether that generation outnumbers
   * ours.
   */
  onOtherGeneration(cycle: Cycle, { name, topology: digest }: FrameHeader, topology: Topology): boolean {
    if (this.sightings.generationOf(name, digest, Number.NEGATIVE_INFINITY) === undefined)
      cycle.effects.push(log('warn', 'topology_of_another_cluster', { from: name }));
    this.sightings.record(name, topology.generation, digest, cycle.now.monoMs);
    return this.isOutnumberedBy(topology);
  }

  stop(cycle: Cycle, rival: Topology): void {
    if (this.rival === undefined)
      cycle.effects.push(log('alarm', 'disk_of_former_cluster', { reason: FORMER_CLUSTER_ADVICE }));
    this.rival = rival;
  }

  /**
   * Counts each peer's last report, however old: in a large cluster it takes minutes to hear from every peer.
   */
  private isOutnumberedBy(rival: Topology): boolean {
    const { topology } = must(this.ring, 'a node that compares topologies has one');
    return this.sightings.isOutnumbered(topology, rival, Number.NEGATIVE_INFINITY);
  }
}

/**
 * How long a report of another generation counts as recent. Such a node keeps sending to its supposed peers,
 * which renews it.
 */
const RECENT_MS = 2_000;
const FORMER_CLUSTER_ADVICE =
  'this disk belongs to an earlier cluster of the same name, which was wiped and created again: ' +
  'to join the new cluster, start this node with an empty data directory';

import { DecodeError, equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { SuccessionOf } from '@circlet/shared/protocol/paxos.ts';
import {
  decodeTopology,
  encodeTopology,
  validateTopology,
  type Ring,
  successorOf,
  type Topology,
  votersOf,
} from '@circlet/shared/ring/topology.ts';

/** Who votes on what follows a topology, and what may follow it at all. */
export class Voters {
  readonly of: SuccessionOf;
  /** Members that have joined, sorted by name. */
  readonly voters: readonly string[];
  readonly majority: number;
  private readonly ring: Ring;
  /** The last document found sound: most messages of a choice carry the same one. */
  private sound: { readonly document: Uint8Array; readonly topology: Topology } | undefined;

  constructor(ring: Ring) {
    this.ring = ring;
    this.of = { epoch: ring.topology.epoch, topology: ring.digest };
    this.voters = votersOf(ring.topology).map(({ name }) => name);
    this.majority = Math.floor(this.voters.length / 2) + 1;
  }

  get members(): readonly string[] {
    return this.ring.topology.members.map(({ name }) => name);
  }

  isMember(name: string): boolean {
    return this.ring.member(name) !== undefined;
  }

  isVoter(name: string): boolean {
    return this.voters.includes(name);
  }

  /** A vote is the disk's: another one under the same name knows nothing of what was promised. */
  admits(name: string, disk: string): boolean {
    return this.isVoter(name) && this.ring.member(name)?.disk === disk;
  }

  /** The topology that a document is. Throws {@link DecodeError} on anything that may not follow this one. */
  successor(document: Uint8Array): Topology {
    if (this.sound !== undefined && equalBytes(this.sound.document, document)) return this.sound.topology;
    const topology = decodeTopology(document);
    const { cluster, generation, epoch } = this.ring.topology;
    if (topology.cluster !== cluster || topology.generation !== generation)
      throw new DecodeError('a document of another cluster');
    if (topology.epoch !== epoch + 1)
      throw new DecodeError(`epoch ${topology.epoch} does not follow ${epoch}`);
    // Nobody could ever choose what follows it.
    if (votersOf(topology).length === 0) throw new DecodeError('a document without voters');
    this.sound = { document: document.slice(), topology };
    return topology;
  }

  /** The topology as it is, as the next epoch: it ends a choice that somebody has begun. */
  get unchanged(): Uint8Array {
    return this.documentOf(successorOf(this.ring.topology));
  }

  /** The member whose place another disk is to have. */
  takenForDead(document: Uint8Array): string | undefined {
    const next = this.successor(document).members;
    const { members } = this.ring.topology;
    // Fewer are left when one goes of its own accord.
    if (next.length !== members.length) return undefined;
    return members.find(({ disk }) => next.every((of) => of.disk !== disk))?.name;
  }

  /** The document of a topology. Throws {@link DecodeError} on one that may not follow this one. */
  documentOf(topology: Topology): Uint8Array {
    const flaw = validateTopology(topology);
    if (flaw !== undefined) throw new DecodeError(flaw);
    try {
      const document = encodeTopology(topology);
      // As they will read it.
      this.successor(document);
      return document;
    } catch (error) {
      throw error instanceof RangeError ? new DecodeError(error.message) : error;
    }
  }
}

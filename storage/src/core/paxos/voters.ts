import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import { DecodeError, equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { PaxosInstance } from '@circlet/shared/protocol/node-node/paxos.ts';
import {
  decodeTopology,
  encodeTopology,
  isRemoved,
  type Member,
  validateTopology,
  type Ring,
  successorOf,
  type Topology,
  votersOf,
} from '@circlet/shared/ring/topology.ts';

/**
 * The fixed terms of one Paxos instance: which members vote on the successor of a topology, and which
 * documents are valid successors.
 */
export class Voters {
  readonly instance: PaxosInstance;
  /** The names of the members that have finished joining, sorted. */
  readonly names: readonly string[];
  readonly majority: number;
  private readonly ring: Ring;
  /** A cache of the last valid document, because most messages of an instance carry the same one. */
  private lastValid: { readonly document: Uint8Array; readonly topology: Topology } | undefined;

  constructor(ring: Ring) {
    this.ring = ring;
    this.instance = { epoch: ring.topology.epoch, topology: ring.digest };
    this.names = votersOf(ring.topology).map(({ name }) => name);
    this.majority = majorityOf(this.names.length);
  }

  get members(): readonly string[] {
    return this.ring.topology.members.map(({ name }) => name);
  }

  isMember(name: string): boolean {
    return this.ring.member(name) !== undefined;
  }

  isVoter(name: string): boolean {
    return this.names.includes(name);
  }

  /**
   * Returns whether this node may vote with this disk. A vote belongs to the disk: a new disk under the same
   * name has lost its promises.
   */
  mayVote(name: string, disk: string): boolean {
    return this.isVoter(name) && this.ring.member(name)?.disk === disk;
  }

  /**
   * Decodes a document. Throws {@link DecodeError} if it is not a valid successor of the current topology.
   */
  successor(document: Uint8Array): Topology {
    if (this.lastValid !== undefined && equalBytes(this.lastValid.document, document))
      return this.lastValid.topology;
    const topology = decodeTopology(document);
    const { cluster, generation, epoch } = this.ring.topology;
    if (topology.cluster !== cluster || topology.generation !== generation)
      throw new DecodeError('a document of another cluster');
    if (topology.epoch !== epoch + 1)
      throw new DecodeError(`epoch ${topology.epoch} does not follow ${epoch}`);
    // No later topology could ever be chosen.
    if (votersOf(topology).length === 0) throw new DecodeError('a document without voters');
    this.lastValid = { document: document.slice(), topology };
    return topology;
  }

  /**
   * The current topology with the next epoch number. Proposing it completes an instance that another proposer
   * abandoned.
   */
  get unchanged(): Uint8Array {
    return this.documentOf(successorOf(this.ring.topology));
  }

  /** Returns the members whose disks the document replaces or fences, and which it therefore presumes dead. */
  presumedDead(document: Uint8Array): readonly string[] {
    const next = this.successor(document).members;
    const { members } = this.ring.topology;
    const isGone = ({ disk }: Member) => next.every((member) => member.disk !== disk);
    const isFenced = ({ name }: Member) => isRemoved(next.find((member) => member.name === name));
    // A member that leaves voluntarily shrinks the list, and is not presumed dead.
    const isReplacement = next.length === members.length;
    return members
      .filter((each) => isGone(each) && (isReplacement || isFenced(each)))
      .map(({ name }) => name);
  }

  /** Encodes a topology. Throws {@link DecodeError} if it is not a valid successor of the current one. */
  documentOf(topology: Topology): Uint8Array {
    const problem = validateTopology(topology);
    if (problem !== undefined) throw new DecodeError(problem);
    try {
      const document = encodeTopology(topology);
      // Validate the encoded form, as the acceptors will.
      this.successor(document);
      return document;
    } catch (error) {
      throw error instanceof RangeError ? new DecodeError(error.message) : error;
    }
  }
}

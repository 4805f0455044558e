import { nodeName } from '../../causality/dot.ts';
import { DecodeError } from '../../codec/bytes.ts';
import { bytes, type Infer, optional, type Schema, struct, varint } from '../../codec/schema.ts';
import { topologyDigest } from '../../ring/topology.ts';

/**
 * The members of one epoch choose the next epoch's topology by single-decree Paxos (rule 11):
 *
 *     proposer -> acceptor   prepare    will you vote in this ballot, and what did you accept before?
 *     acceptor -> proposer   promise    I vote in no lower ballot; this is the last document that I accepted
 *     proposer -> acceptor   accept     vote for this document
 *     acceptor -> proposer   accepted   I did
 *     acceptor -> proposer   refused    to either request: I have promised a higher ballot
 *     proposer -> member     chosen     a majority accepted this document: it is the next epoch
 *
 * Every message names its Paxos instance, so one that arrives hours late cannot affect a later instance.
 */

/** Rounds increase by one, so a higher number is corrupt. Accepting it could leave no ballot to outbid it. */
export const ROUND_MAX = 2 ** 32;

const round: Schema<number> = {
  write: (writer, value) => varint.write(writer, value),
  read: (reader) => {
    const value = varint.read(reader);
    if (value < 1 || value > ROUND_MAX) throw new DecodeError('round out of range');
    return value;
  },
  layout: `varint<=${ROUND_MAX}`,
};

/**
 * The largest topology has 110 KB: 255 members, and 4096 vnodes with seven owners and seven transition
 * replicas each.
 */
export const DOCUMENT_BYTES_MAX = 256 * 1024;

/** Identifies a Paxos instance by the topology whose successor it chooses. */
export const paxosInstance = struct({ epoch: varint, topology: topologyDigest });

/** Ordered by round, then by node name. Only the named node starts a ballot, and only once. */
export const ballot = struct({ round, node: nodeName });

/** A document, and the last ballot in which an acceptor voted for it. */
export const acceptance = struct({ ballot, document: bytes(DOCUMENT_BYTES_MAX) });

export const epochPrepare = struct({ instance: paxosInstance, ballot });
export const epochPromise = struct({ instance: paxosInstance, ballot, accepted: optional(acceptance) });
export const epochAccept = struct({ instance: paxosInstance, ballot, document: bytes(DOCUMENT_BYTES_MAX) });
export const epochAccepted = struct({ instance: paxosInstance, ballot });
export const epochRefused = struct({ instance: paxosInstance, ballot, promised: ballot });
export const epochChosen = struct({ instance: paxosInstance, document: bytes(DOCUMENT_BYTES_MAX) });

export type PaxosInstance = Infer<typeof paxosInstance>;
export type TopologyBallot = Infer<typeof ballot>;
export type Acceptance = Infer<typeof acceptance>;

export type EpochPrepare = { readonly kind: 'epochPrepare' } & Infer<typeof epochPrepare>;
export type EpochPromise = { readonly kind: 'epochPromise' } & Infer<typeof epochPromise>;
export type EpochAccept = { readonly kind: 'epochAccept' } & Infer<typeof epochAccept>;
export type EpochAccepted = { readonly kind: 'epochAccepted' } & Infer<typeof epochAccepted>;
export type EpochRefused = { readonly kind: 'epochRefused' } & Infer<typeof epochRefused>;
export type EpochChosen = { readonly kind: 'epochChosen' } & Infer<typeof epochChosen>;

export type PaxosMessage =
  EpochPrepare | EpochPromise | EpochAccept | EpochAccepted | EpochRefused | EpochChosen;

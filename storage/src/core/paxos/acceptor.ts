import { DecodeError, equalBytes, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { optional, struct } from '@circlet/shared/codec/schema.ts';
import {
  type Acceptance,
  acceptance,
  type TopologyBallot,
  ballot,
  type PaxosInstance,
  paxosInstance,
} from '@circlet/shared/protocol/node-node/paxos.ts';
import { compareBallots, sameBallot } from './ballot.ts';

/**
 * The durable state of an acceptor in one Paxos instance (Lamport, Paxos Made Simple, 2.5): the highest
 * ballot that it has promised, and the last topology document that it has accepted. `promise` and `accept`
 * are pure functions of this state.
 */
export interface AcceptorState {
  readonly promised: TopologyBallot | undefined;
  readonly accepted: Acceptance | undefined;
}

/** The part of a store that an acceptor needs. */
export interface VoteStore {
  readonly disk: string;
  readonly readOnly: boolean;
  readMeta(name: string): Uint8Array | undefined;
  writeMeta(name: typeof VOTE_RECORD, value: Uint8Array): void;
}

export const NO_VOTE: AcceptorState = { promised: undefined, accepted: undefined };

/**
 * Applies phase 1b (2.2). Returns undefined if a higher ballot was promised. Repeating a promise changes
 * nothing.
 */
export function promise(vote: AcceptorState, proposed: TopologyBallot): AcceptorState | undefined {
  if (isAbove(vote.promised, proposed)) return undefined;
  return sameBallot(vote.promised, proposed) ? vote : { promised: proposed, accepted: vote.accepted };
}

/**
 * Applies phase 2b (2.2). Returns undefined if a higher ballot was promised. This ballot need not have been
 * promised.
 */
export function accept(
  vote: AcceptorState,
  proposed: TopologyBallot,
  document: Uint8Array,
): AcceptorState | undefined {
  if (isAbove(vote.promised, proposed)) return undefined;
  const { accepted } = vote;
  if (accepted !== undefined && sameBallot(accepted.ballot, proposed)) {
    if (!equalBytes(accepted.document, document)) throw new DecodeError('two documents in one ballot');
    return vote;
  }
  // Copy the document, which outlives the frame it came in.
  return { promised: proposed, accepted: { ballot: proposed, document: document.slice() } };
}

/**
 * Returns the stored vote for this instance. A vote for another instance is obsolete, because its outcome has
 * been adopted.
 */
export function readVote(store: VoteStore, instance: PaxosInstance): AcceptorState {
  const stored = store.readMeta(VOTE_RECORD);
  if (stored === undefined) return NO_VOTE;
  const { of: storedInstance, promised, accepted } = record.read(new Reader(stored));
  return storedInstance.epoch === instance.epoch && storedInstance.topology === instance.topology
    ? { promised, accepted }
    : NO_VOTE;
}

export function writeVote(store: VoteStore, instance: PaxosInstance, vote: AcceptorState): void {
  const writer = new Writer();
  record.write(writer, { of: instance, ...vote });
  store.writeMeta(VOTE_RECORD, writer.finish());
}

function isAbove(promised: TopologyBallot | undefined, other: TopologyBallot): boolean {
  return promised !== undefined && compareBallots(promised, other) > 0;
}

export const VOTE_RECORD = 'epoch_vote';
const record = struct({ of: paxosInstance, promised: optional(ballot), accepted: optional(acceptance) });

import type { Acceptance, TopologyBallot } from '@circlet/shared/protocol/node-node/paxos.ts';
import { compareBallots } from './ballot.ts';

/**
 * The proposer's state for one ballot. It is not durable: losing it in a crash is safe because a ballot is
 * never reused.
 *
 *     collect promises  --majority-->  collect accepts for one document  --majority-->  chosen
 */
export interface BallotVotes {
  readonly ballot: TopologyBallot;
  /** The acceptors that have promised, each with what it had accepted before. */
  readonly promises: ReadonlyMap<string, Acceptance | undefined>;
  /** The document to accept, set once a majority has promised. It never changes within the ballot. */
  readonly document: Uint8Array | undefined;
  readonly acceptors: ReadonlySet<string>;
}

export function noVotes(ballot: TopologyBallot): BallotVotes {
  return { ballot, promises: new Map(), document: undefined, acceptors: new Set() };
}

export function withPromise(
  votes: BallotVotes,
  acceptor: string,
  accepted: Acceptance | undefined,
): BallotVotes {
  return { ...votes, promises: new Map([...votes.promises, [acceptor, accepted]]) };
}

export function withAcceptor(votes: BallotVotes, acceptor: string): BallotVotes {
  return { ...votes, acceptors: new Set([...votes.acceptors, acceptor]) };
}

/**
 * Returns the document that may already have been chosen: the one accepted in the highest ballot (Paxos Made
 * Simple, 2.2, P2c). The proposer must propose that document. If the result is undefined, it may propose any.
 */
export function highestAccepted({ promises }: BallotVotes): Uint8Array | undefined {
  let last: Acceptance | undefined;
  for (const accepted of promises.values()) {
    if (accepted !== undefined && (last === undefined || compareBallots(accepted.ballot, last.ballot) > 0))
      last = accepted;
  }
  return last?.document;
}

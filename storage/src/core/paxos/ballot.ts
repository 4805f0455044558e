import { type TopologyBallot, ROUND_MAX } from '@circlet/shared/protocol/node-node/paxos.ts';

/**
 * Orders ballots (Lamport's proposal numbers) by round, then by node name. A node never starts the same
 * ballot twice (Paxos Made Simple, 2.5): a new ballot is above everything that the node's own acceptor has
 * durably promised, and that acceptor promises it before any message is sent.
 */
export function compareBallots(a: TopologyBallot, b: TopologyBallot): number {
  if (a.round !== b.round) return a.round - b.round;
  return a.node < b.node ? -1 : a.node > b.node ? 1 : 0;
}

export function sameBallot(a: TopologyBallot | undefined, b: TopologyBallot): boolean {
  return a !== undefined && compareBallots(a, b) === 0;
}

/** Returns the higher ballot. Undefined is lower than any ballot. */
export function higher(
  a: TopologyBallot | undefined,
  b: TopologyBallot | undefined,
): TopologyBallot | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return compareBallots(a, b) < 0 ? b : a;
}

/** Returns a ballot of `node` above `highest`, or undefined if the round numbers are exhausted. */
export function outbid(highest: TopologyBallot | undefined, node: string): TopologyBallot | undefined {
  const round = (highest?.round ?? 0) + 1;
  return round > ROUND_MAX ? undefined : { round, node };
}

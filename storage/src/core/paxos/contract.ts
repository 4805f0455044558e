import type { PaxosMessage } from '@circlet/shared/protocol/node-node/paxos.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import type { VoteStore } from './acceptor.ts';

export interface TopologyPaxosOptions {
  readonly store: VoteStore;
  readonly self: string;
  /** Uniform in [0, 1). */
  readonly random: () => number;
}

export interface OutboundMessage {
  readonly to: string;
  readonly message: PaxosMessage;
}

export interface PaxosOutcome {
  readonly outbound: readonly OutboundMessage[];
  /** The chosen topology of the next epoch. The caller must adopt it in this cycle. */
  readonly chosen: Topology | undefined;
}

/**
 * What became of a received message:
 * - `taken`: it was processed.
 * - `behind`: the sender is a proposer in an earlier epoch, and should be sent this node's topology.
 * - `ahead`, `other_topology`: the sender has a different topology, which this node should request.
 * - `abstained`: this node has no vote, has no disk space to store one, or would be voting for its own
 *   replacement.
 * - `stranger`: the sender has no part in this instance.
 * - `late`: the message concerns a ballot or an instance that is over.
 */
export type PaxosVerdict =
  'taken' | 'late' | 'behind' | 'ahead' | 'other_topology' | 'stranger' | 'abstained';

export type ProposalRefusal =
  'no_topology' | 'not_a_voter' | 'read_only' | 'running' | { readonly unsound: string };

/**
 * `overtaken`: the node learned of an epoch after the proposed one, so it cannot know whether its proposal
 * won.
 */
export type ProposalStatus = 'none' | 'running' | 'won' | 'another_won' | 'overtaken' | 'given_up';

import { nodeName } from '../../causality/dot.ts';
import { ascii, bytes, type Infer, list, optional, struct, u8, varint, word } from '../../codec/schema.ts';
import { topologyDigest } from '../../ring/topology.ts';
import { DOCUMENT_BYTES_MAX } from '../node-node/paxos.ts';
import { withTail } from '../tail.ts';

/** The most nodes named in one change. */
export const CHANGED_MAX = 32;

/**
 * An operator's requests for membership changes (rule 10):
 *
 *     coordinator -> member  changeRequest   plan this change, or commit it if the plan is still the same
 *     coordinator -> member  replicasRequest the same for a change of N
 *     coordinator -> member  removeRequest   the same for the removal of dead members
 *     member -> coordinator  changeResponse  the topology that would begin it
 *     coordinator -> member  releaseRequest  can you, and the coordinators that use you, follow a change of N?
 *     member -> coordinator  releaseResponse I can, and have this much room; these coordinators cannot
 */
export const changeRequest = struct({
  id: varint,
  verb: word('join', 'leave', 'replace', 'weight', 'cancel'),
  /** The nodes that join or leave; for `replace`, the old member and the new one; empty for `cancel`. */
  names: list(nodeName, CHANGED_MAX),
  /** The new weight, for the verb `weight`. */
  weight: u8,
  /** The digest of the planned topology; only that exact topology is proposed. Absent to request a plan. */
  commits: optional(topologyDigest),
});

export const replicasRequest = struct({ id: varint, replicas: u8, commits: optional(topologyDigest) });

export const removeRequest = struct({
  id: varint,
  names: list(nodeName, CHANGED_MAX),
  commits: optional(topologyDigest),
});

export const changeResponse = struct({
  id: varint,
  /**
   * `chosen`: the requested topology is or was in force. `proposed`: Paxos is still running, so repeat the
   * request.
   */
  status: word('planned', 'proposed', 'chosen', 'refused'),
  /** The digest of `document`. */
  digest: topologyDigest,
  /** The topology that begins the change; empty when there is none. */
  document: bytes(DOCUMENT_BYTES_MAX),
  /** Why the change is refused, worded for an operator. */
  reason: ascii(200, /^[ -~]*$/),
});

/** Asks a member for its free space, before a change that fills it. The other fields are for 0.7.0 (`last-release.ts`). */
export const releaseRequest = struct({ id: varint });

export const releaseResponse = withTail(
  struct({
    id: varint,
    earlierCoordinators: list(nodeName, CHANGED_MAX),
    /** The free space on the member's volume. Absent if it keeps its data in memory. */
    freeBytes: optional(varint),
  }),
  {
    removalSupport: {
      tag: 125,
      schema: struct({ earlierCoordinators: list(nodeName, CHANGED_MAX) }),
      isAhead: true,
    },
  },
);

export type ChangeRequestMessage = Infer<typeof changeRequest>;
export type ReplicasRequestMessage = Infer<typeof replicasRequest>;
export type RemoveRequestMessage = Infer<typeof removeRequest>;
export type ChangeResponse = Infer<typeof changeResponse>;

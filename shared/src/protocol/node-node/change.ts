import { bool, type Infer, struct, u8, varint } from '../../codec/schema.ts';
import { diskId, zoneName } from '../../ring/topology.ts';

/**
 * Messages for membership changes (rule 10):
 *
 *     node -> member    candidate  I have an empty disk and am in no topology
 *     node -> member    volunteer  the same, but join me without an operator; from a member: my zone changed
 *     member -> member  moved      whether I am ready for the next phase of the move
 *     member -> member  draining   I want to leave, so let us do that in one move
 */
export const candidate = struct({ disk: diskId, zone: zoneName, weight: u8 });

export const draining = struct({});

/** The sender's progress in the move of the topology that its frame names. */
export const moved = struct({
  /** The sender has all its data and holds no hints that must be delivered before the next phase. */
  isDone: bool,
});

/** A node's progress in fetching data from its peers, sent in its heartbeat acks. */
export const filling = struct({
  /** Unfinished (source, vnode) transfers, and their total. */
  left: varint,
  total: varint,
  /** Bytes of state received since boot. */
  bytes: varint,
});

export type CandidateMessage = Infer<typeof candidate>;
export type Filling = Infer<typeof filling>;

import { bool, bytes, type Infer, list, struct, varint, word } from '../../codec/schema.ts';
import { FRAME_MESSAGES_MAX, FULL_KEY_BYTES_MAX } from '../limits.ts';
import { digest } from '../coordinator-node/replica.ts';
import { statePart } from '../state-part.ts';

/**
 * Hinted handoff between storage nodes, paced by the node that recovered (rule 5):
 *
 *     holder -> target   offer    I hold n keys for you           (every second while the target is alive)
 *     target -> holder   pull     send me those after this key
 *     holder -> target   page     states, in ring order
 *     target -> holder   ack      I durably cover exactly these states
 *     target -> holder   refused  I cannot take them now
 *
 * The holder treats a hint as delivered only if the digest in the ack still matches its row. If a write was
 * merged into the hint meanwhile, the hint is delivered again.
 */
const key = bytes(FULL_KEY_BYTES_MAX);

export const hintOffer = struct({ keys: varint });

export const hintPull = struct({
  id: varint,
  /** The last key of the previous page; empty at first. */
  after: bytes(FULL_KEY_BYTES_MAX),
});

export const hintPage = struct({
  id: varint,
  entries: list(statePart, FRAME_MESSAGES_MAX),
  /** Another page follows for the same pull: a state too large for one frame comes in several. */
  more: bool,
  /**
   * The key to continue after; empty at the end. A page can be empty when most hints are for other targets.
   */
  next: bytes(FULL_KEY_BYTES_MAX),
});

export const hintAck = struct({ entries: list(struct({ key, digest }), FRAME_MESSAGES_MAX) });

/**
 * Why hint delivery failed. `away`: the target is not alive. `silent`: it is alive but does not pull. `full`:
 * its disk is full. `unmerged`: it could not merge some hints. `holder_full`: the holder's disk is full, and
 * delivery needs to write.
 */
export const hintFailureReason = word('away', 'silent', 'full', 'unmerged', 'holder_full');

export const hintRefused = struct({ why: word('full', 'unmerged') });

export type HintFailureReason = Infer<typeof hintFailureReason>;
export type HintPull = Infer<typeof hintPull>;
export type HintPage = Infer<typeof hintPage>;
export type HintAck = Infer<typeof hintAck>;

import { RECEIPT_BYTES } from '../../atomic/receipts.ts';
import { bytes, type Infer, list, optional, struct, varint, word } from '../../codec/schema.ts';
import { partsSchema, traceSchema } from '../../transaction/intent.ts';
import { FRAME_BYTES_MAX, FULL_KEY_BYTES_MAX } from '../limits.ts';
import { bid, jointCommand } from './atomic.ts';
import { operationRefusal } from './transaction-step.ts';

/**
 * The requests of a joint commit (rule 63). Each has all keys of one transaction, and `key` is its primary.
 *
 *     proposeAll   stage this transaction, or claim its keys first   -> proposeAllReply | refused
 *     voteAll      merge the lead's states                           -> voteReply       | refused
 *
 * The lead sends no early state, because a voter relies on the staged intents being durable.
 */
const key = bytes(FULL_KEY_BYTES_MAX);

/** Each staged intent lists all keys, and one frame must hold all rows. */
export const JOINT_KEYS_MAX = 16;

const entries = list(struct({ key, state: bytes(FRAME_BYTES_MAX) }), JOINT_KEYS_MAX);

export const proposeAll = struct({
  id: varint,
  deadlineMs: varint,
  key,
  /** The position of the primary among `commands`. */
  primary: varint,
  /** How many commands have an increment. */
  counters: varint,
  /** For how long others leave the staged intents alone. */
  leaseMs: varint,
  trace: traceSchema,
  /** For each command, the receiver's claim that a majority has granted. */
  promised: list(bid, JOINT_KEYS_MAX),
  commands: list(jointCommand, JOINT_KEYS_MAX),
});

export const proposeAllReply = struct({
  id: varint,
  /**
   *     declined   nothing has changed, and the transaction must take the steps of a two-phase commit
   *     claimed    `entries` has claims that need votes, and `bids` their ballots
   *     refused    `refusal` stands once a voter has granted `entries`
   *     staged     the lead has stored intents with these `parts`, and `entries` has the applied states
   */
  verdict: word('declined', 'claimed', 'refused', 'staged'),
  entries,
  bids: list(bid, JOINT_KEYS_MAX),
  refusal: optional(operationRefusal),
  receipt: bytes(RECEIPT_BYTES),
  parts: partsSchema,
});

export const voteAll = struct({
  id: varint,
  deadlineMs: varint,
  key,
  /** The lead's verdict, or `committed` for the lead itself, once a voter has granted `staged`. */
  verdict: word('claimed', 'refused', 'staged', 'committed'),
  entries,
});

export type ProposeAll = Infer<typeof proposeAll>;
export type ProposeAllReply = Infer<typeof proposeAllReply>;
export type VoteAll = Infer<typeof voteAll>;

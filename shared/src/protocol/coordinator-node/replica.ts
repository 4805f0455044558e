import { actorId } from '../../causality/dot.ts';
import { contextSchema } from '../../causality/context.ts';
import { WRITE_ID_BYTES } from '../../causality/key-state.ts';
import { SINGLE_ATTEMPT_MASK_BYTES_MAX } from '../../causality/single-attempt-mask.ts';
import {
  binary,
  bool,
  bytes,
  type Infer,
  id,
  list,
  optional,
  struct,
  u8,
  u32,
  varint,
  word,
} from '../../codec/schema.ts';
import { nodeName } from '../../causality/dot.ts';
import {
  BODY_BYTES_MAX,
  DOTS_PER_WRITE_MAX,
  FRAME_BYTES_MAX,
  FULL_KEY_BYTES_MAX,
  NODES_MAX,
} from '../limits.ts';
import { withTail } from '../tail.ts';

/**
 * Requests from a coordinator to a storage node about one key. Each has an id, which the reply repeats, and a
 * deadline on the *receiver's* monotonic clock (rule 15). A request that arrives late is refused.
 *
 *     lead    mint a dot for this write, merge it, commit     -> leadReply  | refused
 *     merge   merge this state, commit                        -> mergeReply | refused
 *     read    return your state, as a digest or in full       -> readReply  | refused
 *
 * An `earlyDot` may precede a `leadReply`. It has the same fields, but acknowledges nothing (rule 57).
 */
export const writeId = id(WRITE_ID_BYTES);
export const digest = id(16);
const key = bytes(FULL_KEY_BYTES_MAX);
const state = bytes(FRAME_BYTES_MAX);
export const dot = struct({ actor: actorId, counter: varint });
/**
 * Bit s set: the receiver is the fallback for slot s and stores the write as a hint for it. 0 for an owner.
 */
const hintSlots = u8;

export const lead = struct({
  id: varint,
  deadlineMs: varint,
  key,
  hintSlots,
  writeId,
  /**
   * The write id derives from an Idempotency-Key: 8 bytes identify that key, the rest the content. False for
   * a sequenced id.
   */
  keyed: bool,
  context: contextSchema,
  /**
   * Dots that the receiver minted for this write before a reap round began. It mints none now and reports the
   * write's current state, because state read before a round must not be sent after it (rule 8).
   */
  reconfirms: list(dot, DOTS_PER_WRITE_MAX),
  deleted: bool,
  writtenAtMs: varint,
  /** A `PackedTtl`, which is not always seconds. It is set for a put that expires. */
  ttlSeconds: optional(varint),
  check: u32,
  body: bytes(BODY_BYTES_MAX),
  /** A put is refused if it would increase the lead's siblings to more than this (rule 19). */
  siblingsMax: varint,
});

/**
 * The epoch for a context built from this reply (rule 9). A row that is unchanged since the current epoch
 * began reports the previous one, because a reap round that began with the current epoch may prune it.
 */
const contextEpoch = varint;

/** Present if the put has a sibling on this replica, so that the client can be warned. It repeats the reply's id. */
const siblingLeft = { tag: 115, schema: struct({ id: varint }), isAhead: true } as const;

export const leadReply = withTail(
  struct({
    id: varint,
    /**
     * `held`: a duplicate attempt arrived first, so nothing was minted. `closed`: the write is already
     * superseded.
     */
    outcome: word('minted', 'held', 'closed'),
    /** The write's context without what reap rounds have pruned, if that makes it smaller. */
    context: optional(contextSchema),
    /** The dots of the write; none when it is superseded. */
    dots: list(dot, DOTS_PER_WRITE_MAX),
    /** The time and `PackedTtl` of the stored write. A retry may have been sent with different ones. */
    writtenAtMs: varint,
    ttlSeconds: optional(varint),
    contextEpoch,
    /**
     * The lead's whole state, in parts. It is sent when the write is superseded, so that the coordinator can
     * still prove W copies (rule 22), and when the context is truncated.
     */
    part: varint,
    parts: varint,
    state,
  }),
  { siblingLeft },
);

export const merge = struct({
  id: varint,
  deadlineMs: varint,
  key,
  hintSlots,
  /**
   * Writes known to have no duplicate attempt. The receiver keeps the mark, and need not store their ids once
   * superseded.
   */
  singleAttempt: list(writeId, FRAME_BYTES_MAX / WRITE_ID_BYTES),
  /**
   * The state includes what every other owner returned to a read whose deadline is `deadlineMs`, so it can
   * repair a suspect row.
   */
  clearsSuspect: bool,
  /** The dots of the earlier parts of a split state (`causality/parts.ts`). */
  requires: list(dot, FRAME_BYTES_MAX / 16),
  state,
});

export const mergeReply = withTail(struct({ id: varint }), { siblingLeft });

export const read = struct({
  id: varint,
  deadlineMs: varint,
  key,
  want: word('digest', 'state'),
});

export const readReply = struct({
  id: varint,
  /**
   * `holder`: a fallback that holds the key as a hint. `stranger`: neither owner nor holder; its reply does
   * not count.
   */
  role: word('owner', 'holder', 'stranger'),
  /**
   * `suspect`: the row failed its checksum or may be incomplete, so it needs repair and does not count
   * towards R. Whatever the row holds now is still returned, as digest or state, because it may help to
   * repair other replicas.
   */
  content: word('absent', 'digest', 'state', 'suspect'),
  digest,
  /** The {@link SingleAttemptMask} of its siblings. */
  singleAttempt: binary(SINGLE_ATTEMPT_MASK_BYTES_MAX),
  part: varint,
  parts: varint,
  state,
  contextEpoch,
  /** Nodes that hold hints which the replying node has not pulled yet (rule 7). */
  hintHolders: list(nodeName, NODES_MAX),
});

/**
 * The request was not carried out. `monoMs` and the frame's boot id let the sender correct its view of the
 * node (rule 15).
 */
export const refused = struct({
  id: varint,
  reason: word(
    'busy',
    'expired',
    'wrong_boot',
    'wrong_epoch',
    'not_ready',
    'not_owner',
    'too_many_siblings',
    /** The key has been overwritten too often under Idempotency-Keys since the last reap round. */
    'history_full',
    'idempotency_mismatch',
    /** A part of a state arrived without the earlier parts. */
    'incomplete',
    'read_only',
    'internal',
  ),
  monoMs: varint,
});

/** Refuses a `lead` because the key has seen a higher sequence number from the same writer. */
export const sequencePassed = struct({ id: varint });

export type Lead = Infer<typeof lead>;
export type LeadReply = Infer<typeof leadReply>;
export type Merge = Infer<typeof merge>;
export type Read = Infer<typeof read>;
export type ReadReply = Infer<typeof readReply>;
export type RefusedReply = Infer<typeof refused>;
export type RefusalReason = RefusedReply['reason'];

/** The digest of a row that is absent or unreadable. */
export const NO_DIGEST = '\0'.repeat(16);
export const NO_STATE = new Uint8Array(0);

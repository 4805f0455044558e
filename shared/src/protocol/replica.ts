import { actorId } from '../causality/dot.ts';
import { contextSchema } from '../causality/context.ts';
import { WRITE_ID_BYTES } from '../causality/key-state.ts';
import { SINGLE_ATTEMPT_MASK_BYTES_MAX } from '../causality/single-attempt-mask.ts';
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
} from '../codec/schema.ts';
import { nodeName } from '../causality/dot.ts';
import {
  BODY_BYTES_MAX,
  DOTS_PER_WRITE_MAX,
  FRAME_BYTES_MAX,
  FULL_KEY_BYTES_MAX,
  NODES_MAX,
} from './limits.ts';

/**
 * A coordinator and a storage pod about one key. Requests carry an id, which the answer repeats, and a deadline in
 * milliseconds of the *receiver's* monotonic clock (rule 15): work that arrives late is refused, not done.
 *
 *     lead    mint a dot for this write, merge it, commit     -> led     | refused
 *     merge   merge this state, commit                        -> merged  | refused
 *     read    what do you have, as digest or in full          -> found   | refused
 */
export const writeId = id(WRITE_ID_BYTES);
export const digest = id(16);
const key = bytes(FULL_KEY_BYTES_MAX);
const state = bytes(FRAME_BYTES_MAX);
export const dot = struct({ actor: actorId, counter: varint });
/** Bit s set: the receiver stands in for the owner of slot s and owes it the write as a hint. 0 for an owner. */
const hintSlots = u8;

export const lead = struct({
  id: varint,
  deadlineMs: varint,
  key,
  hintSlots,
  writeId,
  /** The write-id came from a client's Idempotency-Key: its first 8 bytes name the key, the others the content. False for a sequenced id. */
  keyed: bool,
  context: contextSchema,
  /**
   * Dots that the receiver gave the write before a reap round began: it gives it none now, and says what has become of it. What is
   * read before a round is not sent behind it (rule 8).
   */
  reconfirms: list(dot, DOTS_PER_WRITE_MAX),
  deleted: bool,
  writtenAtMs: varint,
  /** Of a put that is to expire. */
  ttlSeconds: optional(varint),
  check: u32,
  body: bytes(BODY_BYTES_MAX),
  /** A put after which the lead would hold more siblings than before and than this is refused (rule 19). */
  siblingsMax: varint,
});

/**
 * The epoch of a context that is made from the answer (protocol.md, rule 9). What was here when this epoch began is of the one
 * before: a reap round that began with this one may take away what is dead of it.
 */
const shownIn = varint;

export const leadReply = struct({
  id: varint,
  /** `held`: a twin attempt got here first, nothing was minted. `closed`: the write is already superseded. */
  outcome: word('minted', 'held', 'closed'),
  /** What reap rounds have left of the context that the write was sent with, when that is less. */
  context: optional(contextSchema),
  /** The dots of the write; none when it is closed. */
  dots: list(dot, DOTS_PER_WRITE_MAX),
  /** Both as the write has them that is there: a repeat may come with others. */
  writtenAtMs: varint,
  ttlSeconds: optional(varint),
  shownIn,
  /**
   * The lead's whole state in parts: when the write is closed, so that W copies of that can still be proven (rule 22), and when its context
   * is cut.
   */
  part: varint,
  parts: varint,
  state,
});

export const merge = struct({
  id: varint,
  deadlineMs: varint,
  key,
  hintSlots,
  /** Writes known to have no twin: they need not be closed when they die, and the flag is kept while they live. */
  singleAttempt: list(writeId, FRAME_BYTES_MAX / WRITE_ID_BYTES),
  /**
   * The state has all that every other owner had when a read asked them, whose deadline this is: it can make a suspect
   * row whole.
   */
  clearsSuspect: bool,
  /** Dots of earlier parts of a state that came in several (`causality/parts.ts`). */
  requires: list(dot, FRAME_BYTES_MAX / 16),
  state,
});

export const mergeReply = struct({ id: varint });

export const read = struct({
  id: varint,
  deadlineMs: varint,
  key,
  want: word('digest', 'state'),
});

export const readReply = struct({
  id: varint,
  /** `holder`: a fallback that holds the key as a hint. `stranger`: not an owner and holds nothing: counts for nothing. */
  role: word('owner', 'holder', 'stranger'),
  /**
   * `suspect`: the row failed its checksum or is not whole: counts for nothing, and wants repair. What replaced it is shown
   * with it, digest or state as was asked, for others to be repaired from.
   */
  content: word('absent', 'digest', 'state', 'suspect'),
  digest,
  /** {@link SoleMask} of its siblings. */
  singleAttempt: binary(SINGLE_ATTEMPT_MASK_BYTES_MAX),
  part: varint,
  parts: varint,
  state,
  shownIn,
  /** Storage pods that hold hints for the answering node which it has not pulled yet (rule 7). */
  hintHolders: list(nodeName, NODES_MAX),
});

/** Nothing was done. The clock and boot of the answer's frame let the sender correct its own view (rule 15). */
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
    /** A part of a state came without the ones before it. */
    'incomplete',
    'read_only',
    'internal',
  ),
  monoMs: varint,
});

/** A refusal of a `lead`: the key knows a higher sequence number of the same writer. Nothing was done. */
export const sequencePassed = struct({ id: varint });

export type Lead = Infer<typeof lead>;
export type Led = Infer<typeof leadReply>;
export type Merge = Infer<typeof merge>;
export type Merged = Infer<typeof mergeReply>;
export type Read = Infer<typeof read>;
export type Found = Infer<typeof readReply>;
export type Refused = Infer<typeof refused>;
export type RefusalReason = Refused['reason'];

/** No digest: the row is absent, or cannot be read at all. */
export const NO_DIGEST = '\0'.repeat(16);
export const NO_STATE = new Uint8Array(0);

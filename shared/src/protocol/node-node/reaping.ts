import { type Infer, id, list, struct, varint, word } from '../../codec/schema.ts';
import { VNODES_MAX } from '../../ring/position.ts';

/**
 * Reap rounds (rule 8), driven by one storage node, the initiator:
 *
 *     initiator -> member   reapRequest  are you ready for a round?
 *     member -> initiator   reapReady    yes, or what I am waiting for
 *               an epoch is chosen; each member records its state when it adopts that epoch
 *     member -> initiator   reapReport   the state that I recorded
 *     member -> initiator   reapBusy     the rows that I have written since
 *               an epoch is chosen that names the vnodes on which all owners agreed
 */
export const reapRequest = struct({
  /** The initiator's wall clock, milliseconds since 1970. */
  atMs: varint,
});

/** What a member is waiting for before it can take part; `nothing` means that it is ready. */
export const obstacle = word('nothing', 'start', 'hints', 'space', 'clock');

export const reapReady = struct({
  waitsFor: obstacle,
  /** The number of prunable rows, as far as the member knows. */
  dead: varint,
});

export const reapReport = struct({
  /** The member's wall clock, milliseconds since 1970. */
  atMs: varint,
  /** The Merkle root of every vnode in which the member had a row. */
  roots: list(struct({ vnode: varint, hash: id(16) }), VNODES_MAX),
  /** The vnodes for which the member held a hint. */
  hinted: list(varint, VNODES_MAX),
});

/**
 * A key that is never idle is written within milliseconds of the round's start, so the first rows are enough.
 */
export const BUSY_ROWS_MAX = 1_024;

/**
 * Sent with `reapReport`: rows that the member has written since the round began, and so will not fully
 * prune.
 */
export const reapBusy = struct({
  rows: list(
    struct({
      vnode: varint,
      /** A keyed hash of the key. */
      key: id(16),
      /** What the row added to the Merkle root when the round began. */
      hash: id(16),
      /** A keyed hash of the superseded ids that this round may remove from the row. */
      old: id(16),
    }),
    BUSY_ROWS_MAX,
  ),
});

export type BusyRow = Infer<typeof reapBusy>['rows'][number];
export type Obstacle = Infer<typeof obstacle>;
export type ReapReady = Infer<typeof reapReady>;
export type ReapReport = Infer<typeof reapReport>;

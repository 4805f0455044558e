import { type Infer, id, list, struct, varint, word } from '../codec/schema.ts';
import { VNODES_MAX } from '../ring/position.ts';

/**
 * Reap rounds (protocol.md, rule 8), called for by one storage pod:
 *
 *     caller -> member   reapCall    are you ready for a round?
 *     member -> caller   reapReady   yes, or what I wait for
 *               an epoch is chosen, and whoever is called notes what it has when it adopts it
 *     member -> caller   reapTold    what I had
 *     member -> caller   reapBusy    which rows I have written since
 *               an epoch is chosen that names the vnodes which all owners had alike
 */
export const reapRequest = struct({
  /** The caller's wall clock, milliseconds since 1970. */
  atMs: varint,
});

/** What a member waits for before it can take part; `nothing`: it is ready. */
export const obstacle = word('nothing', 'start', 'hints', 'space', 'clock');

export const reapReady = struct({
  waitsFor: obstacle,
  /** Rows with something to take away, as far as the member knows. */
  dead: varint,
});

export const reapReport = struct({
  /** The member's wall clock, milliseconds since 1970. */
  atMs: varint,
  /** The Merkle root of every vnode of which there was a row. */
  roots: list(struct({ vnode: varint, hash: id(16) }), VNODES_MAX),
  /** Vnodes of which a hint was held. */
  hinted: list(varint, VNODES_MAX),
});

/** A key that never rests is written within milliseconds of the cut, so the first rows are enough. */
export const BUSY_ROWS_MAX = 1_024;

/** Sent with `reapReport`: rows that the member has written since the round began, and so will not fold. */
export const reapBusy = struct({
  rows: list(
    struct({
      vnode: varint,
      /** A keyed hash of the key. */
      key: id(16),
      /** What the row added to the Merkle root when the round began. */
      hash: id(16),
      /** A keyed hash of the closed ids that this round may remove from it. */
      old: id(16),
    }),
    BUSY_ROWS_MAX,
  ),
});

export type BusyRow = Infer<typeof reapBusy>['rows'][number];
export type Obstacle = Infer<typeof obstacle>;
export type ReapReady = Infer<typeof reapReady>;
export type ReapTold = Infer<typeof reapReport>;

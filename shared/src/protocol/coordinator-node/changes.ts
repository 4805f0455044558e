import { bool, bytes, type Infer, list, optional, struct, u32, varint, word } from '../../codec/schema.ts';
import { FULL_KEY_BYTES_MAX } from '../limits.ts';
import { digest } from './replica.ts';

/**
 * A coordinator asks an owner which keys have changed, and then reads them as any client would:
 *
 *     changes  the keys with this prefix, or this key, written after a position  -> changed | refused
 *
 * A node stamps every write of a row with a growing number. It keeps nothing for a watch except a held request,
 * so a lost request or reply is simply sent again, and any coordinator can continue from any position. A reply
 * leaves only once the writes that it covers are durable.
 *
 * A node reports only keys of the vnodes that it owns: no hints, and no rows that it fetches for a move. It also
 * replies while it refills. Positions outlast restarts and epochs, and a held request stays held when the epoch
 * changes, so a reply may carry a later epoch than its request. The coordinator must itself start over when the
 * owners change. The request has no deadline and may be addressed to any boot.
 *
 * The reasons of `refused` are `wrong_epoch`, `not_ready`, `read_only` (a full disk that has no position to give)
 * and `busy` (too many requests are held or wait for a scan). None of them invalidates a position.
 */

/** A point in the order of one disk's writes. It covers all writes with stamps up to `stamp`. */
export const changePosition = struct({
  /** Identifies the boot that issued the stamp, so that a disk recognizes a position that is not from its past. */
  life: u32,
  /** Below 2^53. Of two valid positions of one disk, the later has the greater stamp. */
  stamp: varint,
});

/** The progress of a scan, which the coordinator returns unchanged. */
const scan = struct({
  /** The node's position before the first page. A key that the scan has passed may be written while it runs. */
  began: changePosition,
  /** The first key of the next page. */
  from: bytes(FULL_KEY_BYTES_MAX + 1),
});

/** A node replies to a held request after at most this long, and up to a second sooner. */
export const HOLD_MS = 5_000;
/**
 * The requests that a node holds for all coordinators together. A coordinator should therefore send one request
 * for all of its watches of a key or prefix. A write finds its held requests by lookup, however many there are.
 */
export const HELD_MAX = 32_768;
export const CHANGED_KEYS_MAX = 256;

export const changes = struct({
  id: varint,
  /** A full key, or with `isPrefix` the beginning of full keys, which includes the whole name of the bucket. */
  key: bytes(FULL_KEY_BYTES_MAX),
  isPrefix: bool,
  /** Without it, the node replies at once with its present position and no keys. */
  since: optional(changePosition),
  /** The `scan` of the previous reply, if it had one. */
  scan: optional(scan),
  /** If nothing has changed, the node holds the request until something does, or for {@link HOLD_MS}. */
  mayHold: bool,
});

export const changed = struct({
  id: varint,
  /**
   * - `current`: with these keys, the node has reported every change up to the present.
   * - `more`: ask again at once. There may be no keys in this reply.
   * - `reaped`: `since` is outdated, because a reap round has removed a row that was written after it.
   * - `lost`: `since` is outdated, because it is not from this disk's last 64 lives, or because the node has since
   *   lost a row or commits, been run by an earlier release, or become the owner of another vnode.
   *
   * An outdated position gets no keys, and `position` is the present one. The watch must list its keys again.
   */
  status: word('current', 'more', 'reaped', 'lost'),
  /** In no order. A key appears once in a reply, and may appear again in the next without another change. */
  keys: list(
    struct({
      key: bytes(FULL_KEY_BYTES_MAX),
      /** The row's digest as in `readReply`, or `NO_DIGEST` if the row is gone, corrupt or suspect. */
      digest,
    }),
    CHANGED_KEYS_MAX,
  ),
  /**
   * The `since` of the next request. It belongs in a cursor once the events for the keys of this and all earlier
   * replies are sent. It also advances while only other keys change, and stays at `since` until a scan ends.
   */
  position: changePosition,
  /**
   * Set, with `more`, while the node scans the keys because its journal does not reach back to `since`. Dropping
   * it is safe and starts the scan again.
   */
  scan: optional(scan),
});

export type ChangePosition = Infer<typeof changePosition>;
export type Changes = Infer<typeof changes>;
export type Changed = Infer<typeof changed>;
export type ChangedKey = Changed['keys'][number];

/**
 * Stands in for the position of a node that has given none, and that no node ever gives. The node reports all of
 * its rows, or calls the position outdated if it has ever removed or lost one.
 */
export const ORIGIN: ChangePosition = { life: 0, stamp: 0 };

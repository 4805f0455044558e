import { binary, bool, type Infer, list, struct, varint } from '../../codec/schema.ts';
import { BUCKET_BYTES_MAX } from '../limits.ts';
import { withTail } from '../tail.ts';

/** With the longest names and numbers, a page takes 580 kB. */
export const USAGE_PAGE_BUCKETS = 4_000;
/** The value of `ownedShare` that means all rows. */
export const WHOLE_SHARE = 1_000_000;

/** A bucket's name as it appears in full keys, so each kind of key has its own. */
const storedName = binary(BUCKET_BYTES_MAX);

/** A coordinator requests a page of a node's counts: those of the buckets after this one, in byte order. */
export const usageRequest = withTail(struct({ id: varint, after: storedName }), {
  /** The coordinator needs only this many of them. */
  limit: { tag: 192, schema: varint },
});

export const usageResponse = struct({
  id: varint,
  /**
   * `false`: the node is counting or refilling, or has another topology than the coordinator, and the page is
   * empty.
   */
  isKnown: bool,
  /** The node has more buckets than it counts one by one. */
  isCapped: bool,
  /** About how many of the node's rows are in vnodes that it owns. The others belong to a move. */
  ownedShare: varint,
  /** A full page may be followed by another. */
  buckets: list(struct({ name: storedName, keys: varint, bytes: varint }), USAGE_PAGE_BUCKETS),
});

export type UsagePage = Omit<Infer<typeof usageResponse>, 'id'>;

import { bootId, nodeName } from '../../causality/dot.ts';
import { type Infer, list, optional, struct, varint } from '../../codec/schema.ts';
import { diskId } from '../../ring/topology.ts';
import { NODES_MAX } from '../limits.ts';

/** A point in the history of one disk. A copy of the disk that was made before that point lacks the mark. */
export const mark = struct({
  /** Rises with each boot that writes a mark, and with each loss that the node notices. */
  series: varint,
  /** Tells apart the series of equal number that two copies of a disk have begun. */
  boot: bootId,
  count: varint,
});

export type Mark = Infer<typeof mark>;

/**
 * How a node finds out that its disk is an older copy (rule 39):
 *
 *     member -> member  diskMark     keep this mark of my disk, and tell me which one you have
 *     member -> member  diskMarkAck  this is the one that I have now
 */
export const diskMark = struct({
  disk: diskId,
  /** Undefined until this boot has synced a mark. */
  mark: optional(mark),
  /** The receiver's mark that the sender has compared with its disk. A mark of another series replaces no other. */
  checked: optional(mark),
});

export const diskMarkAck = struct({
  mark: optional(mark),
  /** The members that the sender's gossip has declared down. A starting node does not wait for them. */
  down: list(nodeName, NODES_MAX),
});

import { nodeName } from '../../causality/dot.ts';
import { type Infer, list, struct, varint } from '../../codec/schema.ts';
import { NODES_MAX } from '../limits.ts';

/**
 * Messages for the alarm `majority_lost`. They only inform operators: no read or write depends on them.
 *
 *     member -> member       walTruncated  I lost commits and have not recovered them, which no topology shows
 *     member -> coordinator  majorityLost  in each heartbeat ack, the last such alarm that I raised
 */
export const walTruncated = struct({});

export const majorityLost = struct({
  /** When the alarm was raised, by the member's wall clock, in milliseconds since 1970. */
  atMs: varint,
  /** The number of vnodes whose atomic keys may have gone back. */
  vnodes: varint,
  /** The replicas of those vnodes that lost data, sorted by name. */
  nodes: list(nodeName, NODES_MAX),
});

export type MajorityLoss = Infer<typeof majorityLost>;

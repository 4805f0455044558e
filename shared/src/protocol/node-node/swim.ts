import { nodeName } from '../../causality/dot.ts';
import { bool, list, struct, varint, word } from '../../codec/schema.ts';
import { liveness } from '../coordinator-node/heartbeat.ts';

/** SWIM gossip among storage nodes. It tracks reachability and never affects ownership. */
export const swim = struct({
  step: word('ping', 'ack', 'pingRequest', 'pingReport'),
  seq: varint,
  incarnation: varint,
  /** The node that a ping request is about. */
  target: list(nodeName, 1),
  /** In a ping report: whether the target responded to the helper. */
  reached: bool,
  updates: list(struct({ name: nodeName, status: liveness, incarnation: varint }), 16),
});

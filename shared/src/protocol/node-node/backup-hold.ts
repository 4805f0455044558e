import { bootId, nodeName } from '../../causality/dot.ts';
import { ascii, bool, list, optional, struct, varint } from '../../codec/schema.ts';
import { NODES_MAX } from '../limits.ts';

/** Tells another member that the sender keeps all its data until it has made its next backup (rule 32). */
export const backupHold = struct({
  /** Counts the holds of the sender's boot. */
  serial: varint,
  /** The epoch in which the hold began. */
  epoch: varint,
  /** The earliest time that the sender accepts in the backup's name. */
  stampMs: varint,
  /** The sender's schedule started this backup, and the receiver should start one too. */
  isInvitation: bool,
  /** The serial of the receiver's hold that this message answers. A reply gets no reply. */
  inReplyTo: optional(varint),
});

/** The holds of all members, for a member that is still waiting because it cannot reach one of them. */
export const allHolds = struct({
  holds: list(struct({ name: nodeName, boot: bootId, serial: varint, stampMs: varint }), NODES_MAX),
});

/** Tells a participant of a cluster backup which participants have taken their snapshots (rule 56). */
export const backupCut = struct({
  /** The id of the cluster backup, which is a hash of its holds. */
  group: ascii(32, /^[0-9a-f]*$/),
  /** One for each participant, in the order of the members. */
  taken: list(bool, NODES_MAX),
  isReply: bool,
});

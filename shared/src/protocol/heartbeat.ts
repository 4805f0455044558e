import { nodeName } from '../causality/dot.ts';
import { ascii, bool, type Infer, list, optional, struct, varint, word } from '../codec/schema.ts';
import { backupState } from './backup.ts';
import { filling } from './change.ts';
import { setbackReason } from './hint.ts';
import { NODES_MAX } from './limits.ts';
import { reapReady } from './reaping.ts';

/**
 * A coordinator asks every storage pod for its pulse about once a second: the round trip measures reachability and the
 * offset between the two monotonic clocks, and the answer carries what operators ask about a node.
 */
export const heartbeat = struct({
  id: varint,
  /** The coordinator's monotonic clock when it sent. */
  sentMs: varint,
});

export const liveness = word('alive', 'suspect', 'down');

/** What a pod holds for another. */
const owedTo = struct({
  target: nodeName,
  keys: varint,
  /** Keys and states together. */
  bytes: varint,
  oldestAgeMs: varint,
  /** What last went wrong in delivering them, in this life of the holder. */
  setback: optional(struct({ why: setbackReason, agoMs: varint })),
});

export const heartbeatAck = struct({
  id: varint,
  sentMs: varint,
  /** The answering pod's monotonic clock. */
  monoMs: varint,
  wallMs: varint,
  ready: bool,
  writable: bool,
  version: ascii(32, /^[0-9A-Za-z.+-]*$/),
  keys: varint,
  bytes: varint,
  hintsHeld: list(owedTo, NODES_MAX),
  members: list(struct({ name: nodeName, status: liveness, incarnation: varint }), NODES_MAX),
  filling,
  backup: backupState,
  /** As a call for a reap round would be answered. */
  reaping: reapReady,
});

/** A storage pod tells its coordinators that it has left a stalled NATS server: what they asked lately may be lost. */
export const rerouted = struct({});

export type Heartbeat = Infer<typeof heartbeat>;
export type HeartbeatAck = Infer<typeof heartbeatAck>;

import type { Propose, ReceiptTerms } from './coordinator-node/atomic.ts';
import type { HeartbeatAck } from './coordinator-node/heartbeat.ts';
import type { IntentsHeld } from './coordinator-node/intents.ts';
import type { Message, MessageOf } from './message.ts';
import type { ClusterBackups } from './operator-node/backup.ts';

/** What this process understands and another may not, with its bit on the wire. Append only. */
const CAPABILITIES = {
  /** A node moves the expiry of a value that it holds. Without this, it acknowledges a touch and ignores it. */
  touch: 1 << 0,
  /** A node answers `browse`. Without this, it answers only `list`. */
  browse: 1 << 1,
  /** A coordinator follows a change of N. */
  resize: 1 << 2,
  /** A coordinator follows the removal of dead members. */
  removal: 1 << 3,
  /** A node reads the `terms` of a proposal. */
  receiptTerms: 1 << 4,
  /** A node or coordinator reads values with an intent, and takes part in transactions. */
  transactions: 1 << 5,
  /** A node reads the `ifRevision` of a proposal. Without this, it finds that the condition does not hold. */
  ifRevision: 1 << 6,
  /** A coordinator reads `earlyState`, and takes the `voteReply` that follows it for the lead's vote. */
  earlyState: 1 << 7,
  /** A node or coordinator reads values with the hold of a group of transactions, and a node the `updates` of a step. */
  groups: 1 << 8,
} as const;

export type Capability = keyof typeof CAPABILITIES;

/** A coordinator states this in its heartbeats, and a node in its acks. */
export const OWN_CAPABILITIES = Object.values(CAPABILITIES).reduce((all, bit) => all | bit, 0);

/**
 * What one boot of another process can do: nothing, until it has said so. The next boot may run an earlier release, so
 * it gets a new `Peer`, and a request that relies on a capability must be addressed to the boot that has it.
 */
export class Peer {
  private capabilities = 0;

  can(capability: Capability): boolean {
    return (this.capabilities & CAPABILITIES[capability]) !== 0;
  }

  learn(message: Evidence): void {
    const stated = message.kind === 'releaseResponse' ? undefined : message.capabilities;
    this.capabilities |= stated ?? impliedBy(message);
  }
}

/** Whether a node understands all of a proposal. One that does not can still vote on it. */
export function canLead(
  node: Peer,
  { ifRevision, updates }: Pick<Propose, 'ifRevision' | 'updates'>,
): boolean {
  return (
    (ifRevision === undefined || node.can('ifRevision')) && (updates === undefined || node.can('groups'))
  );
}

type Evidence = MessageOf<'heartbeat'> | MessageOf<'heartbeatAck'> | MessageOf<'releaseResponse'>;

// ---- The rest of this file serves releases up to 0.3.0, which state no capabilities. ----

/** These releases say in the `id` of a coordinator's heartbeat which changes it follows. The first two send 0. */
const HEARTBEAT_ID = { resize: 1, removal: 3 } as const;

function impliedBy(message: Evidence): number {
  const { touch, browse, resize, removal } = CAPABILITIES;
  if (message.kind === 'heartbeat') {
    if (message.id >= HEARTBEAT_ID.removal) return resize | removal;
    return message.id >= HEARTBEAT_ID.resize ? resize : 0;
  }
  // `releaseResponse` and `liveKeys` came in the same release as touches and `browse`.
  return message.kind === 'releaseResponse' || message.liveKeys !== undefined ? touch | browse : 0;
}

/** A heartbeat reaches whichever boot runs, so it always has the `id` that these releases look for. */
export function coordinatorHeartbeat(sentMs: number): MessageOf<'heartbeat'> {
  return { kind: 'heartbeat', id: HEARTBEAT_ID.removal, sentMs, capabilities: OWN_CAPABILITIES };
}

/** The `id` of the heartbeat that follows a `diskMark`. A node that answers only the heartbeat keeps no marks. */
export const MARK_HEARTBEAT_ID = 2;

/**
 * Precedes a touch for a node that has not shown the capability, perhaps because it is still counting its keys. A node
 * that can touch responds before it acknowledges the touch.
 */
export function touchProbe(id: number): Message {
  return { kind: 'releaseRequest', id };
}

/** Whether a node can store a vote or a delete. These releases say so only by what a reap round would wait for. */
export function canCommit(ack: HeartbeatAck): boolean {
  return ack.canCommit ?? ack.reaping.waitsFor !== 'space';
}

/** Returns a node's intents, or undefined for these releases, which can hold some but do not count them. */
export function intentsOf({ capabilities = 0, intents }: HeartbeatAck): IntentsHeld | undefined {
  if ((capabilities & CAPABILITIES.transactions) === 0) return undefined;
  return intents ?? { keys: 0, oldestAgeMs: 0 };
}

/** Returns the `lane` to send. A write with terms has no lane, and these releases look for the terms in its place. */
export function laneFor(lead: Peer, { lane, terms }: Pick<Propose, 'lane' | 'terms'>): number {
  if (terms === undefined || lead.can('receiptTerms')) return lane;
  return 2 * (terms.lifetimeMs ?? 0) + (terms.isNumbered ? 1 : 0);
}

/** Returns undefined for a write without an Idempotency-Key. A coordinator that knows no terms sends the lane 0. */
export function termsOf({ writer, terms, lane, sequence }: Propose): ReceiptTerms | undefined {
  if (writer === undefined) return undefined;
  return (
    terms ?? { isNumbered: lane % 2 === 1 || sequence > 0, lifetimeMs: Math.floor(lane / 2) || undefined }
  );
}

/** A coordinator takes the first of these that it knows. One of 0.1.0 knows only the second. */
export function backupListResponses(response: ClusterBackups): readonly Message[] {
  return [
    { kind: 'clusterBackups', ...response },
    { kind: 'backupListResponse', ...response },
  ];
}

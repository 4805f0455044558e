import { toHex } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Failure, Quorum } from '../client.ts';
import type { OperationEnv, OutgoingRequest, Reply, RequestFailure } from './operation.ts';
import type { SkipReason } from '../cluster/node-view.ts';

/**
 * A request to a storage node, and its result. Every request is recorded, because any operation may fail and
 * need a report.
 */
export interface SentRequest {
  readonly id: number;
  readonly node: string;
  readonly request: OutgoingRequest;
  readonly deadlineMs: number;
  readonly sentMs: number;
  /** Both are undefined until the request is replied to, refused or found undeliverable. */
  repliedMs: number | undefined;
  outcome: Reply | RequestFailure | undefined;
}

/**
 * A diagnostic record of one read or write. It contains no key and no value. Times are milliseconds since the
 * operation began.
 */
export interface OperationReport {
  readonly does: OperationSubject['does'];
  readonly epoch: number;
  readonly vnode: number;
  readonly replicas: number;
  readonly quorum: Quorum;
  /** The candidate nodes in preference order: the write replicas, then the fallbacks. */
  readonly nodes: readonly Candidate[];
  readonly calls: readonly ReplicaCall[];
  /** For a read: the owners that get read repair. Later replies may reveal more. */
  readonly repairs: readonly string[];
}

export interface Candidate {
  readonly node: string;
  readonly role: NodeRole;
  readonly skipped: SkipReason | undefined;
}

/**
 * `second` is the public name of a transition replica, which receives a slot's writes while it takes the slot
 * over.
 */
export type NodeRole = 'owner' | 'second' | 'fallback';

export interface ReplicaCall {
  readonly node: string;
  readonly role: NodeRole;
  readonly asked: 'lead' | 'merge' | 'digest' | 'state';
  /** The node stores the write as a hint for an unavailable owner. */
  readonly isHint: boolean;
  readonly afterMs: number;
  /** Undefined while there is no reply. */
  readonly tookMs: number | undefined;
  readonly outcome: string | undefined;
  /** A prefix of the node's state digest, equal for equal states. */
  readonly digest: string | undefined;
}

/** What an operation does, to which key, and with which quorum. */
export interface OperationSubject {
  readonly does: 'read' | 'write';
  readonly key: FullKey;
  readonly quorum: Quorum;
}

export function buildReport(
  env: OperationEnv,
  { does, key, quorum }: OperationSubject,
  beganMs: number,
  asked: readonly SentRequest[],
  repairs: readonly string[],
): OperationReport {
  const vnode = vnodeOf(positionOf(key), env.ring.vnodes);
  const { owners, transitionReplicas, fallbacks } = env.preferences(vnode);
  const roleOf = (node: string): NodeRole => {
    if (owners.includes(node)) return 'owner';
    return transitionReplicas.includes(node) ? 'second' : 'fallback';
  };
  const isWrite = does === 'write';
  const candidates = [...owners, ...transitionReplicas.filter((name) => name !== undefined), ...fallbacks];
  return {
    does,
    epoch: env.ring.topology.epoch,
    vnode,
    replicas: owners.length,
    quorum,
    nodes: [...new Set(candidates)].map((node) => ({
      node,
      role: roleOf(node),
      skipped: env.node(node).skipReason(env.nowMs, isWrite),
    })),
    calls: asked.flatMap((each) => callOf(each, roleOf(each.node), beganMs) ?? []),
    repairs,
  };
}

function callOf(
  { node, request, sentMs, repliedMs, outcome }: SentRequest,
  role: NodeRole,
  beganMs: number,
): ReplicaCall | undefined {
  if (request.kind === 'list') return undefined;
  const isRead = request.kind === 'read';
  return {
    node,
    role,
    asked: isRead ? request.want : request.kind,
    isHint: !isRead && request.hintSlots !== 0,
    afterMs: sentMs - beganMs,
    tookMs: repliedMs === undefined ? undefined : repliedMs - sentMs,
    outcome: outcome === undefined ? undefined : outcomeName(outcome),
    digest: digestIn(outcome),
  };
}

/** Summarises a reply or a failure in one word. */
export function outcomeName(outcome: Reply | RequestFailure): string {
  if (typeof outcome === 'string') return outcome;
  switch (outcome.kind) {
    case 'leadReply':
      return outcome.outcome;
    case 'readReply':
      return outcome.role === 'stranger' ? 'stranger' : outcome.content;
    case 'mergeReply':
      return 'merged';
    case 'listReply':
      return 'listed';
    default:
      return outcome.kind;
  }
}

/** Returns a prefix of the digest, long enough to show which replicas differ. */
function digestIn(outcome: Reply | RequestFailure | undefined): string | undefined {
  if (typeof outcome !== 'object' || outcome.kind !== 'readReply' || outcome.content === 'absent')
    return undefined;
  return toHex(Uint8Array.from(outcome.digest.slice(0, 4), (byte) => byte.charCodeAt(0)));
}

/**
 * `degraded`: the read returned a value although a default R was not met. `oversize`: the read restarts once
 * memory for its row is reserved.
 */
export type ResultCode = 'met' | 'gaveWay' | 'oversize' | Failure['code'];

/** A trace event of an operation in progress. */
export type OperationEvent =
  | {
      readonly kind: 'step';
      readonly type: 'begun';
      readonly operation: number;
      readonly report: OperationReport;
    }
  | {
      readonly kind: 'step';
      readonly type: 'asked' | 'heard';
      readonly operation: number;
      readonly sent: SentRequest;
    }
  /** `settled`: the client can be answered, with this result. `over`: the operation has ended. */
  | {
      readonly kind: 'step';
      readonly type: 'settled';
      readonly operation: number;
      readonly result: ResultCode;
    }
  | { readonly kind: 'step'; readonly type: 'over'; readonly operation: number }
  /** The operation restarted under a new topology. */
  | { readonly kind: 'step'; readonly type: 'restarted'; readonly operation: number; readonly epoch: number };

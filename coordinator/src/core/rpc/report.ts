import { toHex } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Failure, Quorum } from '../client.ts';
import type { OperationEnv, OutgoingRequest, Reply, RequestFailure } from './operation.ts';
import type { WhyNot } from '../cluster/node-view.ts';

/** A question to a storage pod, and what has become of it. The books are kept for every request: nobody knows which will fail. */
export interface Asked {
  readonly id: number;
  readonly node: string;
  readonly question: OutgoingRequest;
  readonly deadlineMs: number;
  readonly sentMs: number;
  /** Both undefined until it is answered, refused, or known to have reached nobody. */
  heardMs: number | undefined;
  outcome: Reply | RequestFailure | undefined;
}

/** How a read or a write came about, for people: no key and no value is in it. Times are milliseconds since it began. */
export interface OperationReport {
  readonly does: Subject['does'];
  readonly epoch: number;
  readonly vnode: number;
  readonly replicas: number;
  readonly quorum: Quorum;
  /** Who could be asked, in the order of preference: all who keep the key, then those who stand in. */
  readonly nodes: readonly Candidate[];
  readonly calls: readonly Call[];
  /** Of a read: owners that are sent what they lack. Others may turn out to be behind when they answer. */
  readonly repairs: readonly string[];
}

export interface Candidate {
  readonly node: string;
  readonly role: NodeRole;
  readonly skipped: WhyNot | undefined;
}

/** `second`: takes a slot over, and gets its writes meanwhile. */
export type NodeRole = 'owner' | 'second' | 'fallback';

export interface Call {
  readonly node: string;
  readonly role: NodeRole;
  readonly asked: 'lead' | 'merge' | 'digest' | 'state';
  /** The write is kept for an owner that could not take it. */
  readonly isHint: boolean;
  readonly afterMs: number;
  /** Undefined: no answer yet, or none at all. */
  readonly tookMs: number | undefined;
  readonly outcome: string | undefined;
  /** Of what the node has: equal for equal histories. */
  readonly digest: string | undefined;
}

/** What an operation is about. */
export interface Subject {
  readonly does: 'read' | 'write';
  readonly key: FullKey;
  readonly quorum: Quorum;
}

export function accountOf(
  env: OperationEnv,
  { does, key, quorum }: Subject,
  beganMs: number,
  asked: readonly Asked[],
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
      skipped: env.node(node).whyNot(env.nowMs, isWrite),
    })),
    calls: asked.flatMap((each) => callOf(each, roleOf(each.node), beganMs) ?? []),
    repairs,
  };
}

function callOf(
  { node, question, sentMs, heardMs, outcome }: Asked,
  role: NodeRole,
  beganMs: number,
): Call | undefined {
  if (question.kind === 'list') return undefined;
  const isRead = question.kind === 'read';
  return {
    node,
    role,
    asked: isRead ? question.want : question.kind,
    isHint: !isRead && question.hintSlots !== 0,
    afterMs: sentMs - beganMs,
    tookMs: heardMs === undefined ? undefined : heardMs - sentMs,
    outcome: outcome === undefined ? undefined : inWord(outcome),
    digest: digestIn(outcome),
  };
}

/** What was answered, in a word. */
export function inWord(outcome: Reply | RequestFailure): string {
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

/** Enough of it to see who differs. */
function digestIn(outcome: Reply | RequestFailure | undefined): string | undefined {
  if (typeof outcome !== 'object' || outcome.kind !== 'readReply' || outcome.content === 'absent')
    return undefined;
  return toHex(Uint8Array.from(outcome.digest.slice(0, 4), (byte) => byte.charCodeAt(0)));
}

/** `gaveWay`: a default R was not met, and what there was is shown. `oversize`: the read begins again when there is room for its row. */
export type Settled = 'met' | 'gaveWay' | 'oversize' | Failure['code'];

/** What is told of a request while it is under way, for whoever traces it. */
export type OperationEvent =
  | {
      readonly kind: 'step';
      readonly step: 'begun';
      readonly operation: number;
      readonly account: OperationReport;
    }
  | {
      readonly kind: 'step';
      readonly step: 'asked' | 'heard';
      readonly operation: number;
      readonly asked: Asked;
    }
  /** Its client can be answered; why not with what it wanted, if so. `over`: nothing more comes of it. */
  | {
      readonly kind: 'step';
      readonly step: 'settled';
      readonly operation: number;
      readonly as: Settled;
    }
  | { readonly kind: 'step'; readonly step: 'over'; readonly operation: number }
  /** Another topology has come, and it began anew. */
  | { readonly kind: 'step'; readonly step: 'restarted'; readonly operation: number; readonly epoch: number };

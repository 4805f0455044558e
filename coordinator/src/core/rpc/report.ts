import type { TransactionStep } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Failure, Quorum } from '../client.ts';
import type { OutgoingRequest, NodeReply, RequestFailure } from './operation.ts';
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
  outcome: NodeReply | RequestFailure | undefined;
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
  readonly nodes: readonly ReportedNode[];
  readonly calls: readonly ReplicaCall[];
  /** For a read: the owners that get read repair. Later replies may reveal more. */
  readonly repairs: readonly string[];
  readonly step?: StepLabel | undefined;
}

/** Which step of a transaction an operation is. Attempts, and the operations of the request, count from 0. */
export interface StepLabel {
  /** `joint` stands for all steps at once (rule 63). */
  readonly name: TransactionStep['kind'] | 'joint';
  readonly attempt: number;
  readonly operation: number;
}

export interface ReportedNode {
  readonly node: string;
  readonly role: NodeRole;
  readonly skipped: SkipReason | undefined;
  /** The node's zone, if the coordinator is in another. */
  readonly otherZone?: string | undefined;
}

/**
 * `second` is the public name of a transition replica, which receives a slot's writes while it takes the slot
 * over.
 */
export type NodeRole = 'owner' | 'second' | 'fallback';

export interface ReplicaCall {
  readonly node: string;
  readonly role: NodeRole;
  readonly asked: 'lead' | 'merge' | 'digest' | 'state' | 'propose' | 'vote';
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
  readonly step?: StepLabel | undefined;
}

/**
 * `degraded`: the read returned a value although a default R was not met. `oversize`: the read restarts once
 * memory for its row is reserved. `declined`: a joint commit has left its transaction to other steps.
 */
export type ResultCode = 'met' | 'degraded' | 'oversize' | 'declined' | Failure['code'];

/** A trace event of an operation in progress. */
export type OperationEvent =
  | {
      readonly kind: 'operationEvent';
      readonly type: 'begun';
      readonly operation: number;
      readonly report: OperationReport;
    }
  | {
      readonly kind: 'operationEvent';
      readonly type: 'sent' | 'replied';
      readonly operation: number;
      readonly sent: SentRequest;
    }
  /** `settled`: the client can be answered, with this result. `over`: the operation has ended. */
  | {
      readonly kind: 'operationEvent';
      readonly type: 'settled';
      readonly operation: number;
      readonly result: ResultCode;
      /** Unless the quorum was met, the nodes as they are now. One may have fallen silent before its turn came. */
      readonly nodes: readonly ReportedNode[];
    }
  | { readonly kind: 'operationEvent'; readonly type: 'over'; readonly operation: number }
  /** The operation restarted under a new topology. */
  | {
      readonly kind: 'operationEvent';
      readonly type: 'restarted';
      readonly operation: number;
      readonly epoch: number;
    };

import type { OutgoingRequest } from './operation.ts';
import type { OperationReport, ResultCode, SentRequest } from './report.ts';

/**
 * The operations of one HTTP request, from which it gets a trace if it turns out to be failed or slow. A trace buffer refers
 * to no message, because that would keep values in memory that admission has already released.
 */
export class TraceBuffer {
  private operations: OperationRecord[] | undefined = [];

  add(operation: OperationRecord): void {
    if (this.operations !== undefined && this.operations.push(operation) > OPERATIONS_MAX)
      this.operations.shift();
  }

  /** Returns the operations, and ignores later ones, such as the reads of a stream. Running ones are still updated. */
  close(): readonly OperationRecord[] {
    const { operations = [] } = this;
    this.operations = undefined;
    return operations;
  }
}

/** More than the largest batch runs. Only a long wait can reach it. */
const OPERATIONS_MAX = 4_096;

export interface OperationRecord {
  readonly does: OperationReport['does'] | 'list' | `wait for ${string}`;
  /** Returns the key's quorum and nodes, or undefined if the topology has changed since. A listing or a wait has none. */
  readonly describe: (() => OperationReport | undefined) | undefined;
  readonly calls: CallRecord[];
  readonly beganMs: number;
  settled: { readonly result: ResultCode; readonly atMs: number } | undefined;
  endedMs: number | undefined;
}

/** What spans and explanations call each kind of request. */
export const CALL_KINDS = {
  read: 'read',
  browse: 'list',
  lead: 'lead',
  merge: 'merge',
  propose: 'propose',
  proposeAll: 'propose',
  vote: 'vote',
  voteAll: 'vote',
} as const;

export interface CallRecord extends Pick<SentRequest, 'node' | 'sentMs' | 'deadlineMs' | 'repliedMs'> {
  readonly kind: (typeof CALL_KINDS)[OutgoingRequest['kind']];
  readonly wanted: string | undefined;
  readonly hintSlots: number;
  outcome: string | undefined;
  isFailed: boolean;
}

export function operationRecord(
  does: OperationRecord['does'],
  beganMs: number,
  describe?: OperationRecord['describe'],
): OperationRecord {
  return { does, describe, calls: [], beganMs, settled: undefined, endedMs: undefined };
}

export function waitRecord(target: string, beganMs: number, endedMs: number): OperationRecord {
  return { ...operationRecord(`wait for ${target}`, beganMs), endedMs };
}

export function callRecord({ node, request, sentMs, deadlineMs }: SentRequest): CallRecord {
  return {
    node,
    kind: CALL_KINDS[request.kind],
    wanted: request.kind === 'read' ? request.want : undefined,
    hintSlots: request.kind === 'lead' || request.kind === 'merge' ? request.hintSlots : 0,
    sentMs,
    deadlineMs,
    repliedMs: undefined,
    outcome: undefined,
    isFailed: false,
  };
}

import { must } from '@circlet/shared/assert.ts';
import { meetsCondition } from '@circlet/shared/atomic/operation.ts';
import { decodePatch } from '@circlet/shared/atomic/patch-codec.ts';
import { decodeReceipt, RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import type { RegisterValue } from '@circlet/shared/atomic/register.ts';
import { revisionNumber } from '@circlet/shared/atomic/revision.ts';
import type { OperationRefusal } from '@circlet/shared/protocol/coordinator-node/transaction-step.ts';
import { counterAt, refusalIn } from '@circlet/shared/transaction/receipt.ts';
import type { AtomicFailure } from '../atomic/contract.ts';
import { conditionFieldsOf } from '../atomic/command.ts';
import { etagOfTag } from '../atomic/etag.ts';
import { liveValue, type Voted } from '../atomic/results.ts';
import type { Failure } from '../client.ts';
import { Failed } from '../flow/flow.ts';
import { isHeld, phaseOf } from '../locks/ownership.ts';
import { type TransactionFailed, type TransactionOperation, type TransactionResult } from './contract.ts';

/** Returns the positions of the operations that have an increment. */
export function countingIn(operations: readonly TransactionOperation[]): readonly number[] {
  return operations.flatMap(({ action }, i) =>
    action.kind === 'patch' && decodePatch(action.patch).some(({ op }) => op === 'increment') ? [i] : [],
  );
}

/**
 * Converts a verdict of the primary, the key of `operation`, that ends the request. `id` is that of the present attempt. A first response and a
 * repeated one both come from the receipt, so they cannot differ.
 */
export function resultAtPrimary(
  voted: Voted,
  operations: readonly TransactionOperation[],
  operation: number,
  id: string | undefined,
): TransactionResult {
  const { verdict, detail } = voted.reply;
  if (verdict === 'sequence_passed' || verdict === 'idempotency_mismatch')
    return { kind: 'failed', failure: { code: verdict }, operation };
  if (verdict === 'history_full')
    return { kind: 'failed', failure: { code: verdict, retryAfterMs: detail || RECEIPT_MS }, operation };
  const unrecorded = voted.reply.receipt.length === 0 ? refusalOf(voted, operations, operation) : undefined;
  if (unrecorded !== undefined) return refused(unrecorded, voted);

  const receipt = decodeReceipt(voted.reply.receipt);
  const refusal = refusalIn(receipt);
  if (refusal !== undefined) return refused(refusal, voted);
  const counting = countingIn(operations);
  return {
    kind: 'committed',
    etag: etagOfTag(receipt.tag),
    revision: revisionNumber(receipt.revision),
    counters: operations.map((_, i) =>
      counting.includes(i) ? counterAt(voted.value.receipts, receipt, counting.indexOf(i)) : undefined,
    ),
    isReplay: receipt.tag !== id,
  };
}

/** Returns why the prepare of the operation at `index` refuses the transaction, if it does. */
export function refusalOf(
  { reply, value }: Voted,
  operations: readonly TransactionOperation[],
  index: number,
): OperationRefusal | undefined {
  const { verdict, detail } = reply;
  const tag = value.content && value.tag;
  if (
    verdict === 'precondition_failed' ||
    verdict === 'wrong_type' ||
    verdict === 'out_of_range' ||
    verdict === 'value_too_large'
  )
    return { index, verdict, detail, tag };
  // Nodes know nothing of tokens. The intent keeps the lock as it is, so the coordinator can test it just as well.
  const action = operations[index]?.action;
  if (verdict !== 'prepared' || action === undefined || holdsToken(value, action)) return undefined;
  return { index, verdict: 'precondition_failed', detail: 0, tag };
}

function holdsToken(value: RegisterValue, action: TransactionOperation['action']): boolean {
  if (action.kind !== 'check' || action.lockToken === undefined) return true;
  const live = liveValue(value);
  const lock = live && phaseOf(live, 0);
  return lock !== undefined && isHeld(lock) && lock.token === `${action.lockToken}`;
}

/** Returns the result of a transaction that only checks, given what its keys hold. */
export function resultOfChecks(
  checks: readonly TransactionOperation[],
  values: readonly RegisterValue[],
): TransactionResult {
  for (const [operation, { action }] of checks.entries()) {
    const value = must(values[operation], 'each key was read');
    if (meetsCondition(value, conditionFieldsOf(action.condition)) && holdsToken(value, action)) continue;
    const etag = liveValue(value)?.etag;
    return { kind: 'failed', failure: { code: 'precondition_failed', etag }, operation };
  }
  return checksHold(checks);
}

export function checksHold(checks: readonly TransactionOperation[]): TransactionResult {
  const counters = checks.map(() => undefined);
  return { kind: 'committed', etag: undefined, revision: undefined, counters, isReplay: false };
}

export function refused(refusal: OperationRefusal, atPrimary: Voted): TransactionFailed {
  const result = { kind: 'failed' as const, failure: failureOf(refusal), operation: refusal.index };
  return atPrimary.reply.receipt.length === 0 ? result : { ...result, isFinal: true };
}

export function failureOf({ verdict: code, detail, tag }: OperationRefusal): AtomicFailure {
  if (code === 'precondition_failed') return { code, etag: tag === undefined ? undefined : etagOfTag(tag) };
  return code === 'value_too_large' ? { code, bytes: detail } : { code, index: detail };
}

/** A failure for which the operation or key at this position is to blame. */
export class FailedAt extends Failed {
  readonly operation: number;

  constructor(failure: Failure, operation: number) {
    super(failure);
    this.operation = operation;
  }
}

export function resultOfFailed(failed: Failed): TransactionFailed {
  const operation = failed instanceof FailedAt ? failed.operation : undefined;
  return { kind: 'failed', failure: failed.failure, operation };
}

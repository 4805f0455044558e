import { assert } from '../assert.ts';
import {
  changeOf,
  meetsCondition,
  type Occasion,
  type OperationResult,
  repeatOf,
} from '../atomic/operation.ts';
import { findReceipt, RECEIPT_BYTES, type Refusal, withoutEnded } from '../atomic/receipts.ts';
import { hasExpired, type RegisterValue, VALUE_HEAD_BYTES_MAX } from '../atomic/register.ts';
import { nextRevision } from '../atomic/revision.ts';
import type { Propose } from '../protocol/coordinator-node/atomic.ts';
import type { OperationRefusal, StepOf } from '../protocol/coordinator-node/transaction-step.ts';
import { BODY_BYTES_MAX } from '../protocol/limits.ts';
import type { FullKey } from '../ring/key.ts';
import { COMMIT_ENTRY_BYTES, type Intent, INTENT_HEAD_BYTES_MAX } from './intent.ts';
import { fieldsOfRefusal, record, roomForCommit, withCounters } from './receipt.ts';
import { applied, dropped, updateFor } from './resolve.ts';
import { withReceiptsOf } from './update.ts';

export interface StepOccasion extends Occasion {
  /** Identifies a prepare's attempt among those of all coordinators. */
  readonly attempt: string;
  /** Another request has waited for the key, and goes before this prepare (rule 54). */
  readonly isOutOfTurn: boolean;
}

/**
 * Runs a step of a transaction, or any operation on a key that has an intent, in place of `runOperation`.
 *
 *    the primary     no intent --prepare--> pending --commit--> committed --apply--> no intent
 *                                              \--abort--> no intent
 *    another key     no intent --prepare--> intent --apply or drop--> no intent
 *
 * The steps of a group have `updates`. Its prepare is a hold, which tests and changes nothing (rule 59).
 */
export function runStep(value: RegisterValue, request: Propose, occasion: StepOccasion): OperationResult {
  const result = resultOfStep(value, request, occasion);
  if (value.intent !== undefined && request.step?.kind !== 'apply') {
    const { content, revision, intent = value.intent } = result.value;
    assert(content === value.content, 'only an apply changes the content under an intent');
    assert(revision === value.revision, 'only an apply changes the revision under an intent');
    assert(intent.mark === value.intent.mark, 'no intent replaces another');
  }
  return result;
}

function resultOfStep(value: RegisterValue, request: Propose, occasion: StepOccasion): OperationResult {
  const { step } = request;
  if (step === undefined) return meetIntent(value, request, occasion);
  if (step.kind === 'prepare') return prepare(value, request, step, occasion);
  if (step.kind === 'commit') return commit(value, request, step, occasion);
  if (step.kind === 'abort') return abort(value, request, step, occasion);
  if (step.kind === 'inspect') return { verdict: 'read', value };
  // A delayed apply or drop may find the intent of a later transaction. It would apply one that has not committed, or drop
  // a part of one that has (rule 49).
  if (value.intent?.mark !== step.mark) return { verdict: 'gone', value };
  if (step.kind === 'drop') return { verdict: 'settled', value: dropped(value) };
  // The receipts arrive as the hold goes. In between, a member's retry would find neither, and run a second time.
  const { updates } = request;
  return {
    verdict: 'settled',
    value: withReceiptsOf(applied(value, step.revision, updates), updateFor(value, updates)),
  };
}

/**
 * Nothing else changes a key that has an intent, not even expiry (rule 50). The commit does not visit this key again, so a
 * lock that the transaction has checked could otherwise pass to another owner before the commit.
 */
function meetIntent(value: RegisterValue, request: Propose, occasion: Occasion): OperationResult {
  assert(value.intent !== undefined, 'an operation on a free key is no step');
  if (request.action === 'get') return { verdict: 'read', value, detail: ageOfIntent(value) };
  return fromReceipt(value, request, occasion) ?? blocked(value);
}

function prepare(
  stored: RegisterValue,
  request: Propose,
  step: StepOf<'prepare'>,
  occasion: StepOccasion,
): OperationResult {
  const isCheck = request.action === 'get';
  const isHold = request.updates !== undefined;
  const getsReceipt = step.id === undefined && !isCheck;
  const asPrepared = (next: RegisterValue): OperationResult => ({
    verdict: 'prepared',
    value: next,
    ...(isHold && { detail: occasion.receiptMs }),
  });
  const repeat = getsReceipt ? fromReceipt(stored, request, occasion) : undefined;
  if (repeat !== undefined) return repeat;
  if (stored.intent?.attempt === occasion.attempt) return asPrepared(stored);
  if (stored.intent !== undefined) return blocked(stored);

  const value = hasExpired(stored, request.atMs) ? { ...stored, content: undefined } : stored;
  const refuse = (verdict: Refusal, detail: number): OperationResult => {
    const refusal = { index: step.index, verdict, detail, tag: value.content && value.tag };
    return { ...withRefusal(value, request, occasion, getsReceipt ? refusal : undefined), verdict, detail };
  };
  if (!isHold && !meetsCondition(value, request)) return refuse('precondition_failed', 0);
  const change = isHold ? NO_CHANGE : isCheck ? undefined : changeOf(value.content, request);
  if (change !== undefined && 'verdict' in change) return refuse(change.verdict, change.detail);
  if (occasion.isOutOfTurn) return blocked(value);

  // Every run of a prepare gets a new mark, because a delayed one can run again after its transaction has ended. With its
  // old mark it would be applied twice, or revive an aborted transaction for a late commit (rule 48).
  const mark = occasion.tag;
  const intent: Intent = {
    mark,
    id: step.id ?? mark,
    primary: step.primary,
    attempt: occasion.attempt,
    clockMs: value.clockMs,
    leaseMs: step.leaseMs,
    trace: step.trace,
    write: change && { ...change, revision: nextRevision(value.revision, occasion.leastRevision) },
    commit: undefined,
    ...(isHold && { updates: [] }),
  };
  // If only transactions use the key, nothing else would make room.
  const receipts = withoutEnded(value.receipts, value.clockMs - occasion.receiptMs);
  const prepared = { ...value, receipts, intent };

  // Nothing else adds to the key until the commit, so that has room if it has now.
  const room = getsReceipt ? roomForCommit(prepared, request, occasion, step.counters) : { added: 0 };
  if ('fullForMs' in room) return { verdict: 'history_full', value, detail: room.fullForMs };
  if (receipts.length + room.added * RECEIPT_BYTES + (getsReceipt ? step.listBytes : 0) > roomIn(prepared))
    return refuse('value_too_large', contentBytes(prepared));
  return asPrepared(prepared);
}

const NO_CHANGE = { content: undefined, counter: undefined };

function commit(
  value: RegisterValue,
  request: Propose,
  step: StepOf<'commit'>,
  occasion: Occasion,
): OperationResult {
  // This commit may have run before, and someone may have applied it since. Its coordinator would take the missing intent
  // for an abort.
  const earlier = fromReceipt(value, request, occasion);
  if (earlier !== undefined) return earlier;
  const { intent } = value;
  // A request that this transaction blocked has aborted it, and dropped an intent. A commit now would apply only the rest.
  if (intent?.mark !== step.id) return { verdict: 'gone', value };

  const fields = { tag: step.id, revision: step.commit.revision, counter: step.counters[0] };
  const recorded = record(value, request, occasion, fields);
  const {
    receipt,
    value: { clockMs },
  } = recorded;
  if (receipt === undefined) return recorded;
  const receipts = withCounters(recorded.value.receipts, receipt, step.counters);
  const decided = { ...intent, clockMs, commit: step.commit, updates: intent.updates && request.updates };
  return { verdict: 'committed', receipt, value: { ...value, clockMs, receipts, intent: decided } };
}

function abort(
  value: RegisterValue,
  request: Propose,
  step: StepOf<'abort'>,
  occasion: Occasion,
): OperationResult {
  if (value.intent?.mark !== step.id) return { verdict: 'gone', value };
  // The client may have its response. Without this intent, whoever meets one of the others would find no commit and drop it.
  if (value.intent.commit !== undefined) return { verdict: 'committed', value };
  return { ...withRefusal(dropped(value), request, occasion, step.refusal), verdict: 'aborted' };
}

/** The refusal of a retry gets a receipt if there is room, so that an earlier try that arrives late is also refused. */
function withRefusal(
  value: RegisterValue,
  request: Propose,
  occasion: Occasion,
  refusal: OperationRefusal | undefined,
): Pick<OperationResult, 'value' | 'receipt'> {
  if (refusal === undefined || !request.isRetry) return { value };
  const recorded = record(value, request, occasion, fieldsOfRefusal(refusal));
  return recorded.value.receipts.length <= roomIn(value) ? recorded : { value };
}

function fromReceipt(
  value: RegisterValue,
  request: Propose,
  { writer }: Occasion,
): OperationResult | undefined {
  return repeatOf(value, request, findReceipt(value.receipts, writer));
}

function blocked(value: RegisterValue): OperationResult {
  return { verdict: 'blocked', value, detail: ageOfIntent(value) };
}

function ageOfIntent({ clockMs, intent }: RegisterValue): number {
  return clockMs - (intent?.clockMs ?? clockMs);
}

/** Returns the bytes that a group's primary has left for updates, beside the list of these keys and the group's receipt. */
export function roomForUpdates(held: RegisterValue, keys: readonly FullKey[]): number {
  return roomIn(held) - held.receipts.length - RECEIPT_BYTES - bytesOfList(keys);
}

/** Returns the bytes in which a commit lists its keys. */
export function bytesOfList(keys: readonly FullKey[]): number {
  return keys.reduce((sum, key) => sum + key.length + COMMIT_ENTRY_BYTES, 0);
}

/** Returns the bytes that a sibling has left for receipts and a commit's list. */
function roomIn(value: RegisterValue): number {
  const intentBytes = value.intent === undefined ? 0 : INTENT_HEAD_BYTES_MAX + value.intent.primary.length;
  return BODY_BYTES_MAX - VALUE_HEAD_BYTES_MAX - intentBytes - contentBytes(value);
}

function contentBytes({ content, intent }: RegisterValue): number {
  return (content?.body.length ?? 0) + (intent?.write?.content?.body.length ?? 0);
}

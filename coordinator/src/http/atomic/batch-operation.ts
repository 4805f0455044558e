import type { BatchOperation, BatchResult } from '@circlet/shared/api/objects.ts';
import type { Principal } from '../../auth/principal.ts';
import type { AtomicCondition } from '../../core/atomic/contract.ts';
import {
  type AtomicChange,
  type AtomicService,
  type AtomicTarget,
  DELETION,
} from '../../service/atomic-service.ts';
import type { BucketRules } from '../../service/buckets/buckets.ts';
import { invalidParameter, type Problem } from '../../service/problems.ts';
import { checkedIdempotency } from '../../service/write-id.ts';
import { expiryFields } from '../kv/value-headers.ts';
import { ttlWarning } from '../kv/warnings.ts';
import { resultOfTouch } from './atomic.ts';

/** A put, delete or touch of an atomic key in a batch. */
export interface AtomicBatchWrite extends AtomicTarget {
  readonly operation: Exclude<BatchOperation, { op: 'get' }>;
  /** A put's value in its stored form, and the rules of its bucket. */
  readonly put: { readonly content: Uint8Array; readonly rules: BucketRules } | undefined;
  readonly principal: Principal;
  /** The batch has `Circlet-Retry: true`. */
  readonly isRetry: boolean;
}

export type AtomicBatchResult =
  Omit<BatchResult, 'problem'> | { readonly problem: Problem; readonly isFinal?: boolean | undefined };

/** A malformed operation on an atomic key has a reason of its own. */
export function reasonOfMalformed(isAtomic: boolean): string {
  return isAtomic ? 'atomic' : 'operation';
}

/** Refuses the fields that belong to the other kind of key. Ignoring one would make a guarded write an unguarded one. */
export function checkKindOfKey(operation: BatchOperation): void {
  if (operation.atomic !== true) {
    if (conditionOf(operation) !== undefined)
      throw invalidParameter('operation', 'Only a write with "atomic": true takes a condition.');
  } else if (operation.op !== 'touch' && operation.context) {
    throw invalidParameter('atomic', 'Atomic keys take no "context". To guard a write, use "ifMatch".');
  }
}

export function conditionOf(operation: BatchOperation): AtomicCondition | undefined {
  if (operation.op === 'get' || operation.op === 'touch') return undefined;
  const { ifMatch } = operation;
  const ifNoneMatch = operation.op === 'put' ? operation.ifNoneMatch : undefined;
  if (ifMatch === undefined) return ifNoneMatch === undefined ? undefined : { kind: 'absent' };
  if (ifNoneMatch === undefined) return { kind: 'matches', etags: [ifMatch] };
  throw invalidParameter(
    reasonOfMalformed(operation.atomic === true),
    'Send either "ifMatch" or "ifNoneMatch", not both.',
  );
}

/** Makes the same write as a request of its own, so either can be the retry of the other. Throws Refused. */
export async function writeAtomic(
  service: AtomicService,
  write: AtomicBatchWrite,
): Promise<AtomicBatchResult> {
  const { client, key, timeoutMs, operation, principal, put } = write;
  const idempotency =
    operation.op === 'touch' ? undefined : checkedIdempotency(operation.idempotencyKey, operation.sequence);
  const head = {
    client,
    key,
    timeoutMs,
    principal: principal.name,
    condition: conditionOf(operation),
    idempotency,
    isRetry: write.isRetry && idempotency !== undefined,
  };
  const change = changeOf(write);
  const given = await service.write(head, change);
  const result = operation.op === 'touch' ? resultOfTouch(given) : given;
  if (result.kind === 'failed') return result;
  const { etag, revision, isReplay, existed } = result.written;
  return {
    status: 204,
    etag,
    revision: `${revision}`,
    replayed: isReplay === true || undefined,
    existed: operation.op === 'delete' && principal.may('read', operation.bucket) ? existed : undefined,
    warning: put && ttlWarning(put.rules, change.ttlSeconds),
    ...(operation.op === 'touch' && expiryFields(result.expiry)),
  };
}

function changeOf({ operation, put }: AtomicBatchWrite): AtomicChange {
  if (operation.op === 'delete') return DELETION;
  const { op: kind, ttlSeconds } = operation;
  if (operation.op === 'touch' || put === undefined) return { ...DELETION, kind, ttlSeconds };
  const { content, rules } = put;
  const keepsTtl = operation.keepTtl ?? false;
  return { ...DELETION, kind, content, ttlSeconds, keepsTtl, defaultTtlSeconds: rules.ttlSeconds };
}

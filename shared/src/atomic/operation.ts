import type { Propose, Verdict } from '../protocol/atomic.ts';
import { BODY_BYTES_MAX } from '../protocol/limits.ts';
import { applyPatch } from './patch.ts';
import {
  findReceipt,
  type Receipt,
  type Refusal,
  RECEIPT_BYTES,
  RECEIPTS_MAX,
  RECEIPTS_RESERVE,
  withReceipt,
} from './receipts.ts';
import { type Content, hasExpired, type RegisterValue, VALUE_HEAD_BYTES_MAX } from './register.ts';
import { nextRevision, type Revision } from './revision.ts';

/** What a lead knows about an operation besides the request. */
export interface Occasion {
  readonly leastRevision: Revision;
  /** How long receipts are kept. */
  readonly receiptMs: number;
  /** The tag of the new value, if there is one. */
  readonly tag: string;
  /** The client's writer id, or that of the coordinator's lane. */
  readonly writer: string;
}

export interface OperationResult {
  readonly verdict: Exclude<Verdict, 'claimed' | 'redirected'>;
  /** The same object as before if nothing changed. A refused operation can still find the value expired. */
  readonly value: RegisterValue;
  readonly receipt?: Receipt;
  /** The index of a refused patch operation, or the size of a value that is too large. */
  readonly detail?: number | undefined;
}

/**
 * Runs one operation on the value of an atomic key. Only the lead does this, and replicas copy the result, so
 * two releases need not compute alike.
 */
export function runOperation(stored: RegisterValue, request: Propose, occasion: Occasion): OperationResult {
  const { writer } = occasion;
  // Expiry is a write, so that a slower clock cannot show the value again (rule 30). Receipts outlive it.
  const value = hasExpired(stored, request.atMs) ? { ...stored, content: undefined } : stored;
  if (request.action === 'get') return { verdict: 'read', value };

  const { sequence, fingerprint } = request;
  const last = findReceipt(value.receipts, writer);
  if (last !== undefined && last.sequence >= sequence) {
    if (last.sequence > sequence) return { verdict: 'sequence_passed', value };
    if (last.fingerprint !== fingerprint) return { verdict: 'idempotency_mismatch', value };
    return {
      verdict: last.refusal ?? 'repeated',
      value,
      receipt: last,
      detail: last.refusal && last.counter,
    };
  }
  const change = meetsCondition(value, request) ? changeOf(value.content, request) : CONDITION_FAILED;
  const isRefused = 'verdict' in change;
  // The refusal of a retry gets a receipt too, so that an earlier attempt that arrives late is also refused.
  if (isRefused && !request.isRetry) return { ...change, value };

  const { clockMs, leadMs } = value;
  const isSameVersion = isRefused || request.action === 'touch';
  const revision = isSameVersion ? value.revision : nextRevision(value.revision, occasion.leastRevision);
  const { tag } = isSameVersion ? value : occasion;
  const receipt: Receipt = {
    writer,
    clockMs,
    refusal: isRefused ? change.verdict : undefined,
    sequence,
    fingerprint,
    revision,
    tag,
    existed: value.content !== undefined,
    counter: isRefused ? change.detail : change.counter,
  };
  const receipts = withReceipt(value.receipts, receipt, occasion.receiptMs);
  const next = {
    revision,
    tag,
    clockMs,
    leadMs,
    receipts,
    content: isRefused ? value.content : change.content,
  };
  if (!hasRoom(value, next, request))
    return isRefused ? { ...change, value } : { verdict: 'history_full', value };
  return isRefused ? { ...change, value: next, receipt } : { verdict: 'applied', value: next, receipt };
}

function meetsCondition({ content, tag }: RegisterValue, { condition, tags }: Propose): boolean {
  if (condition === 'none') return true;
  if (content === undefined) return condition === 'absent';
  return condition === 'exists' || (condition === 'tags' && tags.includes(tag));
}

type Change =
  | { readonly content: Content | undefined; readonly counter: number | undefined }
  | { readonly verdict: Refusal; readonly detail: number };

const CONDITION_FAILED: Change = { verdict: 'precondition_failed', detail: 0 };

function changeOf(current: Content | undefined, request: Propose): Change {
  const { action, payload, headBytes, atMs } = request;
  if (action === 'delete') return { content: undefined, counter: undefined };
  const expiresAtMs = expiryAfter(current, request);
  if (action === 'touch')
    return current === undefined
      ? CONDITION_FAILED
      : { content: { ...current, expiresAtMs }, counter: expiresAtMs };
  const fresh = { body: payload, headBytes, writtenAtMs: atMs, expiresAtMs };
  if (action === 'put') return { content: fresh, counter: undefined };

  const before = current?.body.subarray(current.headBytes);
  const patched = applyPatch(before, payload.subarray(headBytes));
  if (patched.kind === 'refused') return { verdict: patched.reason, detail: patched.index };
  const { length } = patched.value;
  if (length > Math.max(request.valueBytesMax, before?.length ?? 0))
    return { verdict: 'value_too_large', detail: length };
  return { content: withValue(current ?? fresh, patched.value, fresh), counter: patched.counter };
}

function expiryAfter(current: Content | undefined, request: Propose): number | undefined {
  // A patch keeps the expiry. Otherwise the window of a rate limiter would never end.
  const { action, atMs, ttlSeconds, ttlIf = action === 'patch' ? 'no_value' : undefined } = request;
  if (ttlIf === 'no_value' && current !== undefined) return current.expiresAtMs;
  if (ttlIf === 'no_expiry' && current?.expiresAtMs !== undefined) return current.expiresAtMs;
  return ttlSeconds === 0 ? undefined : atMs + ttlSeconds * 1000;
}

function withValue(
  { body: old, headBytes }: Content,
  value: Uint8Array,
  { writtenAtMs, expiresAtMs }: Content,
): Content {
  const body = new Uint8Array(headBytes + value.length);
  for (let i = 0; i < headBytes; i++) body[i] = old[i] as number;
  body.set(value, headBytes);
  return { body, headBytes, writtenAtMs, expiresAtMs };
}

/** Receipts share a sibling's body with the value, so a value near the size limit has room for fewer. */
function hasRoom(before: RegisterValue, { receipts, content }: RegisterValue, request: Propose): boolean {
  const receiptsMax = request.writer === undefined ? RECEIPTS_MAX + RECEIPTS_RESERVE : RECEIPTS_MAX;
  return (
    receipts.length <= Math.max(before.receipts.length, receiptsMax * RECEIPT_BYTES) &&
    VALUE_HEAD_BYTES_MAX + receipts.length + (content?.body.length ?? 0) <= BODY_BYTES_MAX
  );
}

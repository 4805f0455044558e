import type { PatchResult } from '@circlet/shared/api/atomic.ts';
import {
  ATOMIC_PREFIX,
  FINAL_HEADER,
  IDEMPOTENCY_TTL_HEADER,
  REPLAYED_HEADER,
  REVISION_HEADER,
  TOUCH_ATOMIC_PREFIX,
} from '@circlet/shared/api/codes.ts';
import { RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { encodeBodyHead } from '../../core/request/body.ts';
import { NO_ATOMIC_VALUE } from '../../service/atomic-problems.ts';
import {
  type AtomicGetResult,
  type AtomicPart,
  type AtomicService,
  type AtomicTarget,
  type AtomicWriteHead,
  type AtomicWriteResult,
  DELETION,
} from '../../service/atomic-service.ts';
import { take } from '../../service/atomic-take.ts';
import { type BucketRules, type Buckets, timeLeftAfter } from '../../service/buckets/buckets.ts';
import type { HttpLimits } from '../../service/limits.ts';
import { invalidParameter } from '../../service/problems.ts';
import { checkedIdempotency } from '../../service/write-id.ts';
import { filterReports, withExplanation } from '../kv/explained.ts';
import {
  addExpiryHeaders,
  etagHeaders,
  expiryFields,
  VALUE_CACHING,
  valueHeaders,
} from '../kv/value-headers.ts';
import { booleanOf } from '../parse/query.ts';
import { metaWarning, ttlWarning, withWarning } from '../kv/warnings.ts';
import { atomicKeyOf, bucketOf, keyInPath } from '../parse/key-path.ts';
import { checkedContentType, metaOf, ttlOf, ttlOfTouch } from '../parse/object-headers.ts';
import {
  atomicWriteCondition,
  checkBodyEncoding,
  isMatch,
  isUnmodified,
  NOT_MATCHED,
  type ReadConditions,
  readConditions,
} from '../parse/preconditions.ts';
import { atomicParams } from '../parse/quorum-params.ts';
import type { HandlerResult } from '../problem-response.ts';
import type { HttpRequest } from '../request.ts';
import { patchOf } from './patch-body.ts';

export interface AtomicHandlerOptions {
  readonly service: AtomicService;
  readonly buckets: Buckets;
  readonly limits: HttpLimits;
  readonly monotonicMs: () => number;
}

/**
 * Handles `/v1/atomic/{bucket}/{key}` and its touch. Each method validates the request, cheapest checks first,
 * passes it to `AtomicService`, and renders the result as HTTP. Rights and properties are those of the bucket
 * that the client names.
 */
export class AtomicHandler {
  private readonly options: AtomicHandlerOptions;

  constructor(options: AtomicHandlerOptions) {
    this.options = options;
  }

  async get(request: HttpRequest): Promise<HandlerResult> {
    const name = keyInPath(request.path, ATOMIC_PREFIX);
    request.principal.authorize('read', bucketOf(name));
    const target = parseTarget(request, name);
    const conditions = readConditions(request);
    return readResponse(request, name, target, await this.options.service.get(target), conditions);
  }

  async put(request: HttpRequest): Promise<HandlerResult> {
    const { buckets, service } = this.options;
    const name = keyInPath(request.path, ATOMIC_PREFIX);
    const head = parseWriteHead(request, name);
    checkBodyEncoding(request);
    const meta = metaOf(request);
    const prefix = encodeBodyHead(checkedContentType(request.header('content-type')), meta);
    const { ttlSeconds, keepsTtl } = ttlOf(request);
    const rules = buckets.cachedRulesFor(name) ?? (await buckets.rulesFor(name, 'write', head.timeoutMs));
    const valueBytesMax = this.valueBytesMax(rules);
    const content = await request.body(valueBytesMax, { prefix });
    const defaultTtlSeconds = rules.ttlSeconds;
    const result = await service.write(afterWait(head, rules), {
      kind: 'put',
      content,
      ttlSeconds,
      keepsTtl,
      defaultTtlSeconds,
      valueBytesMax,
    });
    const response = withWarning(metaWarning(meta), writeResponse(request, name, head, result));
    return result.kind === 'failed' ? response : withWarning(ttlWarning(rules, ttlSeconds), response);
  }

  async patch(request: HttpRequest): Promise<HandlerResult> {
    const { buckets, service } = this.options;
    const name = keyInPath(request.path, ATOMIC_PREFIX);
    const head = parseWriteHead(request, name);
    checkBodyEncoding(request);
    if (metaOf(request).length > 0)
      throw invalidParameter('meta', 'A PATCH keeps the metadata of the value. To change it, use PUT.');
    const { ttlSeconds, keepsTtl } = ttlOf(request);
    const content = await patchOf(request);
    const rules = buckets.cachedRulesFor(name) ?? (await buckets.rulesFor(name, 'write', head.timeoutMs));
    const result = await service.write(afterWait(head, rules), {
      kind: 'patch',
      content,
      ttlSeconds,
      keepsTtl,
      defaultTtlSeconds: rules.ttlSeconds,
      valueBytesMax: this.valueBytesMax(rules),
    });
    const response = writeResponse(request, name, head, result);
    return result.kind === 'failed' ? response : withWarning(ttlWarning(rules, ttlSeconds), response);
  }

  async delete(request: HttpRequest): Promise<HandlerResult> {
    const { service, monotonicMs } = this.options;
    const name = keyInPath(request.path, ATOMIC_PREFIX);
    const head = parseWriteHead(request, name);
    if (!head.returnValue) return writeResponse(request, name, head, await service.write(head, DELETION));
    // Accepting one would promise a retry the first response, but the value is gone by then.
    if (head.idempotency !== undefined)
      throw invalidParameter(
        'idempotency_key',
        'A DELETE with returnvalue takes no Idempotency-Key, because a deleted value cannot be returned again. To retry safely, GET the value and DELETE it with If-Match.',
      );
    return readResponse(request, name, head, await take(service, head, monotonicMs), undefined);
  }

  async touch(request: HttpRequest): Promise<HandlerResult> {
    const name = keyInPath(request.path, TOUCH_ATOMIC_PREFIX);
    const head = parseWriteHead(request, name);
    if (head.condition?.kind === 'absent')
      throw invalidParameter('if_none_match', 'A touch takes no If-None-Match: it never creates a key.');
    const ttlSeconds = ttlOfTouch(request);
    // A touch is safe to repeat, and a receipt for each Idempotency-Key would soon fill a busy key.
    const unkeyed = { ...head, idempotency: undefined };
    const result = await this.options.service.write(unkeyed, { ...DELETION, kind: 'touch', ttlSeconds });
    return writeResponse(request, name, head, resultOfTouch(result));
  }

  private valueBytesMax(rules: BucketRules): number {
    return Math.min(this.options.limits.valueBytes, rules.valueBytesMax);
  }
}

/** The core refuses the touch of a key without a value as it refuses a condition. A client gets 404. */
export function resultOfTouch(result: AtomicWriteResult): AtomicWriteResult {
  const isAbsent =
    result.kind === 'failed' &&
    result.problem.code === 'precondition_failed' &&
    result.problem.etag === undefined;
  return isAbsent ? { kind: 'failed', problem: NO_ATOMIC_VALUE } : result;
}

type WithReturnValue<T> = T & { readonly returnValue: boolean };

/** `name` is the key as the client names it. */
function parseTarget(request: HttpRequest, name: FullKey): WithReturnValue<AtomicTarget> {
  const key = atomicKeyOf(name);
  const { timeoutMs, isExplained, returnValue } = atomicParams(request.query, request.method);
  if (isExplained) request.principal.authorize('admin', bucketOf(name));
  // Ignoring a context would let a client mistake an unguarded write for a guarded one.
  if (request.header('circlet-context') !== undefined) {
    throw invalidParameter(
      'circlet_context',
      'Atomic keys take no Circlet-Context. To replace only the value that you read, send its ETag as If-Match.',
    );
  }
  return { client: request, key, timeoutMs, reports: isExplained ? [] : undefined, returnValue };
}

/** Validates the rights, query and headers that all writes share, before any of the body is read. */
function parseWriteHead(request: HttpRequest, name: FullKey): WithReturnValue<AtomicWriteHead> {
  const { method, principal } = request;
  const bucket = bucketOf(name);
  principal.authorize('write', bucket);
  const { key, timeoutMs, reports, returnValue } = parseTarget(request, name);
  const condition = atomicWriteCondition(request);
  // A condition reveals what is stored. So does a patch, even one without a counter in its response: its
  // refusals disclose the types and the size of the value. A touch discloses whether there is one.
  if (condition !== undefined || returnValue || method === 'PATCH' || method === 'POST')
    principal.authorize('read', bucket);
  const idempotency = checkedIdempotency(
    request.header('idempotency-key'),
    request.header('circlet-sequence'),
  );
  const isRetry = isRetryOf(request, idempotency !== undefined);
  const retryForMs = retryForMsOf(request, idempotency !== undefined);
  return {
    client: request,
    key,
    timeoutMs,
    reports,
    principal: principal.name,
    condition,
    idempotency,
    isRetry,
    retryForMs,
    returnValue,
  };
}

/** Takes the wait for the rules from the timeout. The receipt lasts as long as it would have. */
export function afterWait<Head extends Pick<AtomicWriteHead, 'timeoutMs' | 'retryForMs'>>(
  head: Head,
  rules: BucketRules,
): Head {
  if (rules.waitedMs === 0) return head;
  const timeoutMs = timeLeftAfter(rules, head.timeoutMs);
  return { ...head, timeoutMs, retryForMs: head.retryForMs && head.retryForMs + head.timeoutMs - timeoutMs };
}

export function isRetryOf(request: HttpRequest, hasIdempotencyKey: boolean): boolean {
  const isRetry = booleanOf(request.header('circlet-retry') ?? 'false');
  if (isRetry === false) return false;
  if (isRetry === true && hasIdempotencyKey) return true;
  throw invalidParameter(
    'retry',
    'Circlet-Retry must be true or false, and true requires an Idempotency-Key.',
  );
}

export function retryForMsOf(request: HttpRequest, hasIdempotencyKey: boolean): number | undefined {
  const text = request.header('circlet-idempotency-ttl');
  if (text === undefined || text === '') return undefined;
  const ms = /^\d{1,3}$/.test(text) ? 1000 * Number(text) : 0;
  if (ms > 0 && ms <= RECEIPT_MS && hasIdempotencyKey) return ms;
  throw invalidParameter(
    'idempotency_ttl',
    `${IDEMPOTENCY_TTL_HEADER} must be a whole number of seconds from 1 to ${RECEIPT_MS / 1000}, and requires an Idempotency-Key.`,
  );
}

function readResponse(
  request: HttpRequest,
  name: FullKey,
  { reports }: AtomicTarget,
  result: AtomicGetResult,
  conditions: ReadConditions | undefined,
): HandlerResult {
  if (result.kind === 'found')
    return withExplanation(request, reports, valueResponse(result.part, conditions));
  const problem = result.kind === 'absent' ? NO_ATOMIC_VALUE : filterReports(request, name, result.problem);
  return withExplanation(request, reports, { problem, headers: {} });
}

function valueResponse(part: AtomicPart, conditions: ReadConditions | undefined): HandlerResult {
  const { etag, revision } = part;
  if (conditions !== undefined) {
    const headers = { ...etagHeaders(etag), [REVISION_HEADER]: revision, 'Cache-Control': VALUE_CACHING };
    if (!isMatch(conditions, etag)) return { problem: { ...NOT_MATCHED, etag }, headers };
    // A touch leaves the tag alone, so a cache learns of the new expiry only from these headers.
    if (isUnmodified(conditions, etag))
      return { status: 304, headers: addExpiryHeaders(headers, part), body: null };
  }
  const headers = valueHeaders(part);
  headers[REVISION_HEADER] = revision;
  return { status: 200, headers, body: part.value };
}

function writeResponse(
  request: HttpRequest,
  name: FullKey,
  { reports }: AtomicWriteHead,
  result: AtomicWriteResult,
): HandlerResult {
  if (result.kind === 'failed') {
    const { problem, isFinal, expiry = {} } = result;
    return withExplanation(request, reports, {
      problem: { ...filterReports(request, name, problem), ...expiryFields(expiry) },
      headers: addExpiryHeaders(isFinal === true ? { [FINAL_HEADER]: 'true' } : {}, expiry),
    });
  }
  const { method, principal } = request;
  const { written, expiry } = result;
  const headers = etagHeaders(written.etag);
  headers[REVISION_HEADER] = `${written.revision}`;
  if (written.isReplay === true) headers[REPLAYED_HEADER] = 'true';
  // A put or a delete may come from a client that must not learn what was stored.
  if (method === 'PATCH' || method === 'POST') addExpiryHeaders(headers, expiry);
  if (method === 'DELETE' && principal.may('read', bucketOf(name)))
    headers['Circlet-Existed'] = `${written.existed}`;
  if (method !== 'PATCH') return withExplanation(request, reports, { status: 204, headers, body: null });
  headers['Content-Type'] = 'application/json';
  const body = JSON.stringify({ counter: written.counter, ...expiryFields(expiry) } satisfies PatchResult);
  return withExplanation(request, reports, { status: 200, headers, body });
}

import type { PatchResult } from '@circlet/api/atomic.ts';
import { ATOMIC_PREFIX, FINAL_HEADER, REVISION_HEADER } from '@circlet/api/codes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { encodeBodyHead } from '../../core/request/body.ts';
import { NO_ATOMIC_VALUE } from '../../service/atomic-problems.ts';
import type {
  AtomicChange,
  AtomicPart,
  AtomicRequests,
  AtomicTarget,
  AtomicWriteHead,
  AtomicWriteResult,
} from '../../service/atomic-requests.ts';
import type { BucketRules, Buckets } from '../../service/buckets/buckets.ts';
import type { HttpLimits } from '../../service/limits.ts';
import { invalidParameter } from '../../service/problems.ts';
import { checkedIdempotency } from '../../service/write-id.ts';
import { filterReports, withExplanation } from '../kv/explained.ts';
import { etagHeaders, VALUE_CACHING, valueHeaders } from '../kv/value-headers.ts';
import { metaWarning, withWarning } from '../kv/warnings.ts';
import { atomicKeyOf, bucketOf, keyInPath } from '../parse/key-path.ts';
import { checkedContentType, metaOf, ttlOf } from '../parse/object-headers.ts';
import {
  checkBodyEncoding,
  isMatch,
  isUnmodified,
  NOT_MATCHED,
  type ReadConditions,
  readConditions,
  writeCondition,
} from '../parse/preconditions.ts';
import { atomicParams } from '../parse/quorum-params.ts';
import type { HandlerResult } from '../problem-response.ts';
import type { HttpRequest } from '../request.ts';
import { patchOf } from './patch-body.ts';

export interface AtomicHandlerOptions {
  readonly requests: AtomicRequests;
  readonly buckets: Buckets;
  readonly limits: HttpLimits;
}

/**
 * Handles `/v1/atomic/{bucket}/{key}`. Each method validates the request, cheapest checks first, passes it to
 * `AtomicRequests`, and renders the result as HTTP. Rights and properties are those of the bucket that the
 * client names.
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
    const result = await this.options.requests.get(target);
    if (result.kind === 'found')
      return withExplanation(request, target.reports, valueResponse(result.part, conditions));
    const problem = result.kind === 'absent' ? NO_ATOMIC_VALUE : filterReports(request, name, result.problem);
    return withExplanation(request, target.reports, { problem, headers: {} });
  }

  async put(request: HttpRequest): Promise<HandlerResult> {
    const { buckets, requests } = this.options;
    const name = keyInPath(request.path, ATOMIC_PREFIX);
    const head = parseWriteHead(request, name);
    checkBodyEncoding(request);
    const meta = metaOf(request);
    const prefix = encodeBodyHead(checkedContentType(request.header('content-type')), meta);
    const { ttlSeconds } = ttlOf(request);
    const rules = buckets.cachedRulesFor(name) ?? (await buckets.rulesFor(name));
    const valueBytesMax = this.valueBytesMax(rules);
    const content = await request.body(valueBytesMax, { prefix });
    const defaultTtlSeconds = rules.ttlSeconds;
    const result = await requests.write(head, {
      kind: 'put',
      content,
      ttlSeconds,
      defaultTtlSeconds,
      valueBytesMax,
    });
    return withWarning(metaWarning(meta), writeResponse(request, name, head, result));
  }

  async patch(request: HttpRequest): Promise<HandlerResult> {
    const { buckets, requests } = this.options;
    const name = keyInPath(request.path, ATOMIC_PREFIX);
    const head = parseWriteHead(request, name);
    checkBodyEncoding(request);
    if (metaOf(request).length > 0)
      throw invalidParameter('meta', 'A PATCH keeps the metadata of the value. To change it, use PUT.');
    const { ttlSeconds } = ttlOf(request);
    const content = await patchOf(request);
    const rules = buckets.cachedRulesFor(name) ?? (await buckets.rulesFor(name));
    const result = await requests.write(head, {
      kind: 'patch',
      content,
      ttlSeconds,
      defaultTtlSeconds: rules.ttlSeconds,
      valueBytesMax: this.valueBytesMax(rules),
    });
    return writeResponse(request, name, head, result);
  }

  async delete(request: HttpRequest): Promise<HandlerResult> {
    const name = keyInPath(request.path, ATOMIC_PREFIX);
    const head = parseWriteHead(request, name);
    return writeResponse(request, name, head, await this.options.requests.write(head, DELETE));
  }

  private valueBytesMax(rules: BucketRules): number {
    return Math.min(this.options.limits.valueBytes, rules.valueBytesMax);
  }
}

const DELETE: AtomicChange = {
  kind: 'delete',
  content: new Uint8Array(0),
  ttlSeconds: undefined,
  defaultTtlSeconds: undefined,
  valueBytesMax: 0,
};

/** `name` is the key as the client names it. */
function parseTarget(request: HttpRequest, name: FullKey): AtomicTarget {
  const key = atomicKeyOf(name);
  const { timeoutMs, isExplained } = atomicParams(request.query);
  if (isExplained) request.principal.authorize('admin', bucketOf(name));
  // Ignoring a context would let a client mistake an unguarded write for a guarded one.
  if (request.header('circlet-context') !== undefined) {
    throw invalidParameter(
      'circlet_context',
      'Atomic keys take no Circlet-Context. To replace only the value that you read, send its ETag as If-Match.',
    );
  }
  return { key, timeoutMs, reports: isExplained ? [] : undefined };
}

/** Validates the rights, query and headers that all writes share, before any of the body is read. */
function parseWriteHead(request: HttpRequest, name: FullKey): AtomicWriteHead {
  const { principal } = request;
  const bucket = bucketOf(name);
  principal.authorize('write', bucket);
  const { key, timeoutMs, reports } = parseTarget(request, name);
  const condition = writeCondition(request);
  // A condition reveals what is stored. So does a patch, even one without a counter in its response: its
  // refusals disclose the types and the size of the value.
  if (condition !== undefined || request.method === 'PATCH') principal.authorize('read', bucket);
  const idempotency = checkedIdempotency(
    request.header('idempotency-key'),
    request.header('circlet-sequence'),
  );
  const isRetry = isRetryOf(request, idempotency !== undefined);
  return { key, timeoutMs, reports, principal: principal.name, condition, idempotency, isRetry };
}

function isRetryOf(request: HttpRequest, hasIdempotencyKey: boolean): boolean {
  const text = request.header('circlet-retry');
  if (text === undefined || text === 'false') return false;
  if (text === 'true' && hasIdempotencyKey) return true;
  throw invalidParameter(
    'retry',
    'Circlet-Retry must be true or false, and true requires an Idempotency-Key.',
  );
}

function valueResponse(part: AtomicPart, conditions: ReadConditions | undefined): HandlerResult {
  const { etag, revision } = part;
  if (conditions !== undefined) {
    const headers = { ...etagHeaders(etag), [REVISION_HEADER]: revision, 'Cache-Control': VALUE_CACHING };
    if (!isMatch(conditions, etag)) return { problem: { ...NOT_MATCHED, etag }, headers };
    if (isUnmodified(conditions, etag)) return { status: 304, headers, body: null };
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
  if (result.kind === 'failed')
    return withExplanation(request, reports, {
      problem: filterReports(request, name, result.problem),
      headers: result.isFinal === true ? { [FINAL_HEADER]: 'true' } : {},
    });
  const headers = etagHeaders(result.etag);
  headers[REVISION_HEADER] = `${result.revision}`;
  if (request.method !== 'PATCH')
    return withExplanation(request, reports, { status: 204, headers, body: null });
  headers['Content-Type'] = 'application/json';
  const body = JSON.stringify({ counter: result.counter } satisfies PatchResult);
  return withExplanation(request, reports, { status: 200, headers, body });
}

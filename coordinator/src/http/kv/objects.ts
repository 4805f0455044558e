import { LAST_WRITE_WINS } from '@circlet/shared/api/codes.ts';
import type { Siblings } from '@circlet/shared/api/objects.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Right } from '../../auth/principal.ts';
import { type BucketRules, type Buckets, timeLeftAfter } from '../../service/buckets/buckets.ts';
import type { WallClock } from '../../service/buckets/wall-clock.ts';
import { prefersJson } from '../parse/accept.ts';
import { parseQuery } from '../parse/query.ts';
import type { HttpRequest } from '../request.ts';
import type { Quorum } from '../../core/client.ts';
import { withTimeout } from '../../core/request/quorum.ts';
import { encodeBodyHead } from '../../core/request/body.ts';
import { CONFLICT_HEADER, conflictOf } from './conflict.ts';
import { asDegraded } from './degraded.ts';
import { filterReports, withExplanation } from './explained.ts';
import { bucketOf, keyInPath } from '../parse/key-path.ts';
import { type HttpLimits, SIBLINGS_RESPONSE_BYTES_MAX } from '../../service/limits.ts';
import { multipart } from './multipart.ts';
import {
  checkedContentType,
  isRetry,
  metaOf,
  nonEmptyContext,
  ttlOf,
  ttlOfTouch,
} from '../parse/object-headers.ts';
import type { ObjectService } from '../../service/object-service.ts';
import type { ObjectResult, ObjectWrite } from '../../service/objects/contract.ts';
import {
  checkBodyEncoding,
  isMatch,
  isUnmodified,
  NOT_MATCHED,
  objectWriteCondition,
  type ReadConditions,
  readConditions,
} from '../parse/preconditions.ts';
import { NOTHING_STORED } from '../../service/problems.ts';
import type { HandlerResult } from '../problem-response.ts';
import { type ObjectParams, objectParams } from '../parse/quorum-params.ts';
import type { HeaderFields, Reply } from '../reply.ts';
import type { Representation } from '../../service/representation.ts';
import { OBJECTS_PREFIX, TOUCH_OBJECT_PREFIX } from '../routes.ts';
import { asSingle } from './single.ts';
import { siblingJson } from './sibling-json.ts';
import {
  addExpiryHeaders,
  addSafetyHeaders,
  etagHeaders,
  VALUE_CACHING,
  valueHeaders,
} from './value-headers.ts';
import { metaWarning, siblingWarning, ttlWarning, withWarning } from './warnings.ts';
import { checkedIdempotency } from '../../service/write-id.ts';

export interface ObjectHandlerOptions {
  readonly service: ObjectService;
  readonly buckets: Buckets;
  readonly clock: WallClock;
  readonly limits: HttpLimits;
  /** Returns the current N. */
  readonly replicas: () => number;
  readonly randomBytes: (n: number) => Uint8Array;
}

/** What a write's query and headers ask for. */
type WriteHead = Pick<
  ObjectWrite,
  | 'key'
  | 'quorum'
  | 'principal'
  | 'clientContext'
  | 'condition'
  | 'idempotency'
  | 'returnValue'
  | 'replaces'
  | 'reports'
>;

/**
 * Handles `/v1/kv/{bucket}/{key}`. Each method validates the request, cheapest checks first, passes it to
 * `ObjectService`, and renders the result as HTTP.
 */
export class ObjectHandler {
  private readonly options: ObjectHandlerOptions;

  constructor(options: ObjectHandlerOptions) {
    this.options = options;
  }

  async get(request: HttpRequest, seen?: Context): Promise<HandlerResult> {
    const key = keyInPath(request.path, OBJECTS_PREFIX);
    authorize(request, 'read', key);
    const { buckets } = this.options;
    const rules = buckets.cachedRulesFor(key) ?? (await this.rulesFor(request, key, 'read'));
    const { reconcile } = rules;
    const { quorum, isExplained, isSingle } = this.params(request, rules);
    if (isExplained) authorize(request, 'admin', key);
    const reports = isExplained ? [] : undefined;
    const conditions = readConditions(request);
    const token = nonEmptyContext(request.header('circlet-context'), false);
    const clientContext = this.options.service.verifyContext(key, token);
    const bytesMax = SIBLINGS_RESPONSE_BYTES_MAX;
    const found = await this.options.service.get({
      client: request,
      key,
      quorum,
      clientContext,
      seen,
      bytesMax,
      reconcile,
      reports,
    });
    const result = isSingle ? asSingle(found) : found;
    const response =
      this.conditionalResponse(conditions, result) ??
      (isSingle ? conflictResponse(result) : undefined) ??
      this.respond(request, key, result);
    return withExplanation(request, reports, markedIfPartial(request, result, response));
  }

  async put(request: HttpRequest): Promise<HandlerResult> {
    const key = keyInPath(request.path, OBJECTS_PREFIX);
    authorize(request, 'write', key);
    const { buckets, limits, clock, service } = this.options;
    const rules = buckets.cachedRulesFor(key) ?? (await this.rulesFor(request, key, 'write'));
    const head = this.parseWriteHead(request, key, rules);
    checkBodyEncoding(request);
    const contentType = checkedContentType(request.header('content-type'));
    const meta = metaOf(request);
    const { ttlSeconds, keepsTtl } = ttlOf(request);
    const prefix = encodeBodyHead(contentType, meta);
    const body = await request.body(Math.min(limits.valueBytes, rules.valueBytesMax), { prefix });
    // Look the bucket up again: its properties may have changed while a slow body arrived.
    const latest = buckets.cachedRulesFor(key) ?? (await this.rulesFor(request, key, 'write'));
    if (latest.isLastWriteWins) clock.check();
    const result = await service.write({
      client: request,
      principal: head.principal,
      key,
      quorum: afterWait(head.quorum, latest),
      method: 'PUT',
      body,
      ttlSeconds,
      keepsTtl,
      defaultTtlSeconds: latest.ttlSeconds,
      clientContext: head.clientContext,
      idempotency: head.idempotency,
      condition: head.condition,
      returnValue: head.returnValue,
      bytesMax: SIBLINGS_RESPONSE_BYTES_MAX,
      reconcile: latest.reconcile,
      mayOverwrite: () => buckets.mayOverwrite(key),
      replaces: head.replaces,
      isRetry: head.replaces && isRetry(request),
      reports: head.reports,
    });
    const response = markedIfPartial(request, result, this.respond(request, key, result));
    if (latest.mayOverwrite && result.kind === 'done')
      response.headers['Circlet-Reconcile'] = LAST_WRITE_WINS;
    const warned = withWarning(metaWarning(meta), withExplanation(request, head.reports, response));
    return withWarning(
      siblingWarning(result, latest, request.principal, key, head.replaces),
      withWarning(result.kind === 'failed' ? undefined : ttlWarning(latest, ttlSeconds), warned),
    );
  }

  async delete(request: HttpRequest): Promise<HandlerResult> {
    const key = keyInPath(request.path, OBJECTS_PREFIX);
    authorize(request, 'write', key);
    const { buckets, service } = this.options;
    const rules = buckets.cachedRulesFor(key) ?? (await this.rulesFor(request, key, 'write'));
    const head = this.parseWriteHead(request, key, rules);
    const result = await service.write({
      ...head,
      client: request,
      method: 'DELETE',
      body: undefined,
      ttlSeconds: undefined,
      bytesMax: SIBLINGS_RESPONSE_BYTES_MAX,
      reconcile: rules.reconcile,
    });
    return withExplanation(request, head.reports, this.respond(request, key, result));
  }

  async touch(request: HttpRequest): Promise<HandlerResult> {
    const key = keyInPath(request.path, TOUCH_OBJECT_PREFIX);
    authorize(request, 'write', key);
    // The response reveals whether the key has a value.
    authorize(request, 'read', key);
    const { buckets, service } = this.options;
    const rules = buckets.cachedRulesFor(key) ?? (await this.rulesFor(request, key, 'write'));
    const { reconcile } = rules;
    const { quorum, isExplained } = this.params(request, rules);
    if (isExplained) authorize(request, 'admin', key);
    const reports = isExplained ? [] : undefined;
    const result = await service.touch({
      client: request,
      key,
      quorum,
      ttlSeconds: ttlOfTouch(request),
      reconcile,
      reports,
    });
    return withExplanation(request, reports, this.respond(request, key, result));
  }

  /** Validates the query and headers that puts and deletes share, before any of the body is read. */
  private parseWriteHead(request: HttpRequest, key: FullKey, rules: BucketRules): WriteHead {
    const { quorum, returnValue, replaces, isExplained } = this.params(request, rules);
    const condition = objectWriteCondition(request);
    // A condition reveals what is stored, so it needs the `read` right too.
    if (returnValue || condition !== undefined) authorize(request, 'read', key);
    if (isExplained) authorize(request, 'admin', key);
    const reports = isExplained ? [] : undefined;
    const removesUnseen = request.method === 'DELETE' || replaces === true || condition !== undefined;
    const token = nonEmptyContext(request.header('circlet-context'), removesUnseen);
    const clientContext = this.options.service.verifyContext(key, token);
    const idempotency = checkedIdempotency(
      request.header('idempotency-key'),
      request.header('circlet-sequence'),
    );
    if (rules.isLastWriteWins) this.options.clock.check();
    const principal = request.principal.name;
    return { key, quorum, clientContext, condition, idempotency, returnValue, replaces, reports, principal };
  }

  private rulesFor(request: HttpRequest, key: FullKey, use: 'read' | 'write'): Promise<BucketRules> {
    const { buckets, replicas } = this.options;
    const { quorum } = objectParams(request.query, replicas(), undefined, request.method);
    return buckets.rulesFor(key, use, quorum.timeoutMs);
  }

  private params(request: HttpRequest, rules: BucketRules): ObjectParams {
    const params = objectParams(request.query, this.options.replicas(), rules.quorumDefaults, request.method);
    return rules.waitedMs === 0 ? params : { ...params, quorum: afterWait(params.quorum, rules) };
  }

  /** Returns the 412 or 304 that replaces the response to a conditional get, if any. */
  private conditionalResponse(
    conditions: ReadConditions | undefined,
    result: ObjectResult,
  ): HandlerResult | undefined {
    if (conditions === undefined || result.kind !== 'representation') return undefined;
    const { status, etag, token, parts, unmerged, mayDifferUnderEtag = false } = result.representation;
    if (status === 404) return undefined;
    const headers = withToken({ ...etagHeaders(etag), 'Cache-Control': VALUE_CACHING }, token);
    if (!isMatch(conditions, etag)) return { problem: NOT_MATCHED, headers };
    // `*` asks only whether there is a value, so it matches without a tag.
    if (!isUnmodified(conditions, mayDifferUnderEtag ? undefined : etag)) return undefined;
    if (status === 300) headers[CONFLICT_HEADER] = conflictHeader(unmerged);
    // A touch leaves the tag alone, so a cache learns of the new expiry only from these headers.
    else addExpiryHeaders(headers, parts[0] ?? {});
    return { status: 304, headers, body: null };
  }

  private respond(request: HttpRequest, key: FullKey, result: ObjectResult): HandlerResult {
    if (result.kind === 'failed')
      return { problem: filterReports(request, key, result.problem), headers: {} };
    const response =
      result.kind === 'done'
        ? this.respondWithoutValue(request, key, result)
        : this.respondWithValues(request, result.representation);
    if (result.isReplayed === true) response.headers['Circlet-Replayed'] = 'true';
    return response;
  }

  private respondWithoutValue(
    request: HttpRequest,
    key: FullKey,
    result: Extract<ObjectResult, { kind: 'done' }>,
  ): Reply {
    const headers = withToken(etagHeaders(result.etag), result.token);
    if (result.isSuperseded === true) headers['Circlet-Superseded'] = 'true';
    if (result.existed !== undefined && request.principal.may('read', bucketOf(key)))
      headers['Circlet-Existed'] = `${result.existed}`;
    if (result.expiry !== undefined) addExpiryHeaders(headers, result.expiry);
    return { status: 204, headers, body: null };
  }

  private respondWithValues(request: HttpRequest, representation: Representation): HandlerResult {
    const { status, token, parts } = representation;
    if (status === 404) return { problem: NOTHING_STORED, headers: withToken({}, token) };
    const [part] = parts;
    if (status === 200 && part !== undefined) {
      return { status, headers: withToken(valueHeaders(part), token), body: part.value };
    }
    return prefersJson(request.header('accept')) || 'siblings' in parseQuery(request.query)
      ? siblingsAsJson(representation)
      : this.siblingsAsParts(representation);
  }

  private siblingsAsParts(representation: Representation): Reply {
    const { parts, unmerged } = representation;
    const { contentType, body } = multipart(parts, this.options.randomBytes, conflictOf(unmerged).detail);
    return { status: 300, headers: siblingsHeaders(contentType, representation), body };
  }
}

function authorize({ principal }: HttpRequest, right: Right, key: FullKey): void {
  principal.authorize(right, bucketOf(key));
}

function markedIfPartial(request: HttpRequest, result: ObjectResult, response: HandlerResult): HandlerResult {
  return result.kind === 'representation' && result.isPartial === true
    ? asDegraded(request, response)
    : response;
}

function afterWait(quorum: Quorum, rules: BucketRules): Quorum {
  return rules.waitedMs === 0 ? quorum : withTimeout(quorum, timeLeftAfter(rules, quorum.timeoutMs));
}

function conflictHeader(unmerged: Representation['unmerged']): string {
  const { reason, detail } = conflictOf(unmerged);
  return `${reason}: ${detail}`;
}

/** Returns the error that takes the place of a 300, which many HTTP libraries count as a success. */
function conflictResponse(result: ObjectResult): HandlerResult | undefined {
  if (result.kind !== 'representation' || result.representation.status !== 300) return undefined;
  const { etag, token, unmerged } = result.representation;
  const { reason, detail } = conflictOf(unmerged);
  return {
    problem: { code: 'conflict', reason, detail: `A GET without single=1 returns the values. ${detail}` },
    headers: withToken(etagHeaders(etag), token),
  };
}

function siblingsHeaders(
  contentType: string,
  { etag, token, omitted, unmerged }: Representation,
): HeaderFields {
  const headers: HeaderFields = {
    'Content-Type': contentType,
    [CONFLICT_HEADER]: conflictHeader(unmerged),
    ...etagHeaders(etag),
    Vary: 'Accept',
  };
  addSafetyHeaders(headers);
  if (omitted > 0) headers['Circlet-Siblings-Omitted'] = `${omitted}`;
  return withToken(headers, token);
}

function siblingsAsJson(representation: Representation): Reply {
  const { token, parts, unmerged } = representation;
  const body = JSON.stringify({
    conflict: conflictOf(unmerged),
    context: token,
    siblings: parts.map(siblingJson),
  } satisfies Siblings);
  return { status: 300, headers: siblingsHeaders('application/json', representation), body };
}

function withToken(headers: HeaderFields, token: string | undefined): HeaderFields {
  if (token !== undefined) headers['Circlet-Context'] = token;
  return headers;
}

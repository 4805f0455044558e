import type { Siblings } from '@circlet/api/objects.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Right } from '../../auth/principal.ts';
import type { BucketRules, Buckets } from '../../service/buckets/buckets.ts';
import type { WallClock } from '../../service/buckets/wall-clock.ts';
import { prefersJson } from '../parse/accept.ts';
import type { HttpRequest } from '../request.ts';
import { encodeBodyHead } from '../../core/request/body.ts';
import type { OperationReport } from '../../core/rpc/report.ts';
import { CONFLICT_HEADER, conflictOf } from './conflict.ts';
import { EXPLAIN_HEADER, explanationOf } from './explanation.ts';
import { httpDate } from '../parse/http-date.ts';
import { bucketOf, keyInPath } from '../parse/key-path.ts';
import { type HttpLimits, SIBLINGS_RESPONSE_BYTES_MAX } from '../../service/limits.ts';
import { multipart } from './multipart.ts';
import { checkedContentType, META_HEADER, metaOf, TTL_HEADER, ttlOf } from '../parse/object-headers.ts';
import type { ObjectRequests, ObjectResult, ObjectWrite } from '../../service/object-requests.ts';
import {
  checkBodyEncoding,
  isMatch,
  isUnmodified,
  type ReadConditions,
  readConditions,
  writeCondition,
} from '../parse/preconditions.ts';
import { NOTHING_STORED, type Problem } from '../../service/problems.ts';
import type { HandlerResult } from '../problem-response.ts';
import { type ObjectParams, objectParams } from '../parse/quorum-params.ts';
import type { QuorumDefaults } from '../../service/buckets/quorum-defaults.ts';
import type { HeaderFields, Reply } from '../reply.ts';
import type { Representation } from '../../service/representation.ts';
import type { Part } from '../../service/part.ts';
import { siblingJson } from './sibling-json.ts';
import { metaWarning, WARNING_HEADER } from './warnings.ts';
import { checkedIdempotency } from '../../service/write-id.ts';

export interface ObjectHandlerOptions {
  readonly requests: ObjectRequests;
  readonly buckets: Buckets;
  readonly clock: WallClock;
  readonly limits: HttpLimits;
  /** Returns the current N. */
  readonly replicas: () => number;
  readonly randomBytes: (n: number) => Uint8Array;
}

const OBJECTS_PREFIX = '/v1/kv/';

/** What a write's query and headers ask for. */
type WriteHead = Pick<
  ObjectWrite,
  'key' | 'quorum' | 'principal' | 'clientContext' | 'condition' | 'idempotency' | 'returnValue' | 'reports'
>;

/**
 * Handles `/v1/kv/{bucket}/{key}`. Each method validates the request, cheapest checks first, passes it to
 * `ObjectRequests`, and renders the result as HTTP.
 */
export class ObjectHandler {
  private readonly options: ObjectHandlerOptions;

  constructor(options: ObjectHandlerOptions) {
    this.options = options;
  }

  async get(request: HttpRequest): Promise<HandlerResult> {
    const key = keyInPath(request.path, OBJECTS_PREFIX);
    authorize(request, 'read', key);
    const { buckets } = this.options;
    const { quorumDefaults, reconcile } = buckets.cachedRulesFor(key) ?? (await buckets.rulesFor(key));
    const { quorum, isExplained } = this.params(request, quorumDefaults);
    if (isExplained) authorize(request, 'admin', key);
    const reports = isExplained ? [] : undefined;
    const conditions = readConditions(request);
    const clientContext = this.options.requests.verifyContext(key, request.header('circlet-context'));
    const bytesMax = SIBLINGS_RESPONSE_BYTES_MAX;
    const result = await this.options.requests.get({
      key,
      quorum,
      clientContext,
      bytesMax,
      reconcile,
      reports,
    });
    return withExplanation(
      request,
      reports,
      this.conditionalResponse(conditions, result) ?? this.respond(request, result),
    );
  }

  async put(request: HttpRequest): Promise<HandlerResult> {
    const key = keyInPath(request.path, OBJECTS_PREFIX);
    authorize(request, 'write', key);
    const { buckets, limits, clock, requests } = this.options;
    const rules = buckets.cachedRulesFor(key) ?? (await buckets.rulesFor(key));
    const head = this.parseWriteHead(request, key, rules);
    checkBodyEncoding(request);
    const contentType = checkedContentType(request.header('content-type'));
    const meta = metaOf(request);
    const ttlSeconds = ttlOf(request);
    const prefix = encodeBodyHead(contentType, meta);
    const body = await request.body(Math.min(limits.valueBytes, rules.valueBytesMax), { prefix });
    // Look the bucket up again: its properties may have changed while a slow body arrived.
    const latest = buckets.cachedRulesFor(key) ?? (await buckets.rulesFor(key));
    if (latest.isLastWriteWins) clock.check();
    const result = await requests.write({
      principal: head.principal,
      key,
      quorum: head.quorum,
      method: 'PUT',
      body,
      ttlSeconds,
      defaultTtlSeconds: rules.ttlSeconds,
      clientContext: head.clientContext,
      idempotency: head.idempotency,
      condition: head.condition,
      returnValue: head.returnValue,
      bytesMax: SIBLINGS_RESPONSE_BYTES_MAX,
      reconcile: latest.reconcile,
      mayOverwrite: latest.mayOverwrite,
      reports: head.reports,
    });
    return withWarning(
      metaWarning(meta),
      withExplanation(request, head.reports, this.respond(request, result)),
    );
  }

  async delete(request: HttpRequest): Promise<HandlerResult> {
    // `returnvalue` is ignored: a delete leaves no value to return, and a 404 would suggest that nothing
    // happened.
    const key = keyInPath(request.path, OBJECTS_PREFIX);
    authorize(request, 'write', key);
    const { buckets, requests } = this.options;
    const rules = buckets.cachedRulesFor(key) ?? (await buckets.rulesFor(key));
    const head = this.parseWriteHead(request, key, rules);
    const result = await requests.write({
      ...head,
      method: 'DELETE',
      body: undefined,
      ttlSeconds: undefined,
      returnValue: false,
      bytesMax: SIBLINGS_RESPONSE_BYTES_MAX,
      reconcile: rules.reconcile,
    });
    return withExplanation(request, head.reports, this.respond(request, result));
  }

  /** Validates the query and headers that puts and deletes share, before any of the body is read. */
  private parseWriteHead(
    request: HttpRequest,
    key: FullKey,
    { quorumDefaults, isLastWriteWins }: BucketRules,
  ): WriteHead {
    const { quorum, returnValue, isExplained } = this.params(request, quorumDefaults);
    const condition = writeCondition(request);
    // A condition reveals what is stored, so it needs the `read` right too.
    if (returnValue || condition !== undefined) authorize(request, 'read', key);
    if (isExplained) authorize(request, 'admin', key);
    const reports = isExplained ? [] : undefined;
    const clientContext = this.options.requests.verifyContext(key, request.header('circlet-context'));
    const idempotency = checkedIdempotency(
      request.header('idempotency-key'),
      request.header('circlet-sequence'),
    );
    if (isLastWriteWins) this.options.clock.check();
    const principal = request.principal.name;
    return { key, quorum, clientContext, condition, idempotency, returnValue, reports, principal };
  }

  private params(request: HttpRequest, quorumDefaults: QuorumDefaults): ObjectParams {
    return objectParams(request.query, this.options.replicas(), quorumDefaults);
  }

  /** Returns the 412 or 304 that replaces the response to a conditional get, if any. */
  private conditionalResponse(
    conditions: ReadConditions | undefined,
    result: ObjectResult,
  ): HandlerResult | undefined {
    if (conditions === undefined || result.kind !== 'representation') return undefined;
    const { status, etag, token, mayDifferUnderEtag = false } = result.representation;
    if (status === 404) return undefined;
    const headers = withToken({ ...etagHeader(etag), 'Cache-Control': 'no-cache' }, token);
    if (!isMatch(conditions, etag)) return { problem: NOT_MATCHED, headers };
    return isUnmodified(conditions, etag) && !mayDifferUnderEtag
      ? { status: 304, headers, body: null }
      : undefined;
  }

  private respond(request: HttpRequest, result: ObjectResult): HandlerResult {
    if (result.kind === 'failed') return { problem: filterReports(request, result.problem), headers: {} };
    if (result.kind === 'representation') return this.respondWithValues(request, result.representation);
    const headers = withToken(etagHeader(result.etag), result.token);
    if (result.isSuperseded === true) headers['Circlet-Superseded'] = 'true';
    return { status: 204, headers, body: null };
  }

  private respondWithValues(request: HttpRequest, representation: Representation): HandlerResult {
    const { status, token, parts } = representation;
    if (status === 404) return { problem: NOTHING_STORED, headers: withToken({}, token) };
    const [part] = parts;
    if (status === 200 && part !== undefined) {
      return { status, headers: valueHeaders(part, token), body: part.value };
    }
    return prefersJson(request.header('accept'))
      ? siblingsAsJson(representation)
      : this.siblingsAsParts(representation);
  }

  private siblingsAsParts(representation: Representation): Reply {
    const { parts, unmerged } = representation;
    const { contentType, body } = multipart(parts, this.options.randomBytes, conflictOf(unmerged).detail);
    return { status: 300, headers: siblingsHeaders(contentType, representation), body };
  }
}

function withExplanation(
  request: HttpRequest,
  reports: readonly OperationReport[] | undefined,
  response: HandlerResult,
): HandlerResult {
  if (reports === undefined) return response;
  const text = JSON.stringify(explanationOf(request.traceId, reports));
  return { ...response, headers: { ...response.headers, [EXPLAIN_HEADER]: text } };
}

function withWarning(warning: string | undefined, response: HandlerResult): HandlerResult {
  if (warning === undefined) return response;
  return { ...response, headers: { ...response.headers, [WARNING_HEADER]: warning } };
}

function authorize({ principal }: HttpRequest, right: Right, key: FullKey): void {
  principal.authorize(right, bucketOf(key));
}

/** Strips the operation reports from a problem unless the client has the `admin` right on the bucket. */
function filterReports({ path, principal }: HttpRequest, problem: Problem): Problem {
  if (problem.reports === undefined) return problem;
  const isAdmin = principal.may('admin', bucketOf(keyInPath(path, OBJECTS_PREFIX)));
  return isAdmin ? problem : { ...problem, reports: undefined };
}

const NOT_MATCHED: Problem = {
  code: 'precondition_failed',
  detail: 'The current ETag is not listed in If-Match.',
};

/**
 * Values and their content types come from clients, so a browser must neither sniff the type nor run a value
 * as a page of this origin. Caches must revalidate, or a client would not read its own writes.
 */
function addSafetyHeaders(headers: HeaderFields): void {
  headers['Cache-Control'] = 'no-cache';
  headers['X-Content-Type-Options'] = 'nosniff';
  headers['Content-Security-Policy'] = 'sandbox';
}

function valueHeaders(part: Part, token: string | undefined): HeaderFields {
  const headers: HeaderFields = {
    'Content-Type': part.contentType,
    ETag: part.etag,
    'Last-Modified': httpDate(part.writtenAtMs),
  };
  addSafetyHeaders(headers);
  if (part.ttlSeconds !== undefined) headers[TTL_HEADER] = `${part.ttlSeconds}`;
  for (const [name, value] of part.meta) headers[META_HEADER + name] = value;
  return withToken(headers, token);
}

function siblingsHeaders(
  contentType: string,
  { etag, token, omitted, unmerged }: Representation,
): HeaderFields {
  const { reason, detail } = conflictOf(unmerged);
  const headers: HeaderFields = {
    'Content-Type': contentType,
    [CONFLICT_HEADER]: `${reason}: ${detail}`,
    ...etagHeader(etag),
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

function etagHeader(etag: string | undefined): HeaderFields {
  return etag === undefined ? {} : { ETag: etag };
}

function withToken(headers: HeaderFields, token: string | undefined): HeaderFields {
  if (token !== undefined) headers['Circlet-Context'] = token;
  return headers;
}

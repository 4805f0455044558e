import type { Siblings } from '@circlet/api/objects.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Right } from '../../auth/principal.ts';
import type { BucketRules, Buckets } from '../../service/buckets/buckets.ts';
import type { WallClock } from '../../service/buckets/wall-clock.ts';
import { prefersJson } from '../parse/accept.ts';
import type { Call } from '../request.ts';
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
  checkCoding,
  isMatch,
  isUnmodified,
  type ReadConditions,
  readConditions,
  writeCondition,
} from '../parse/preconditions.ts';
import { NOTHING_STORED, type Problem } from '../../service/problems.ts';
import type { Handled } from '../problem-response.ts';
import { type ObjectParams, objectParams } from '../parse/quorum-params.ts';
import type { QuorumDefaults } from '../../service/buckets/quorum-defaults.ts';
import type { HeaderFields, Reply } from '../reply.ts';
import type { Representation } from '../../service/representation.ts';
import type { Part } from '../../service/part.ts';
import { siblingJson } from './sibling-json.ts';
import { metaWarning, WARNING_HEADER } from './warnings.ts';
import { checkedIdempotency } from '../../service/write-id.ts';

/** `/v1/kv/{bucket}/{key}`: the checks in the order in which they cost, then one request, then its answer as HTTP. */
export interface ObjectsOptions {
  readonly requests: ObjectRequests;
  readonly buckets: Buckets;
  readonly clock: WallClock;
  readonly limits: HttpLimits;
  /** N, as it is now. */
  readonly replicas: () => number;
  readonly randomBytes: (n: number) => Uint8Array;
}

const OBJECTS_PREFIX = '/v1/kv/';

type WriteHead = Omit<ObjectWrite, 'method' | 'body' | 'ttlSeconds'>;

export class Objects {
  private readonly options: ObjectsOptions;

  constructor(options: ObjectsOptions) {
    this.options = options;
  }

  async get(call: Call): Promise<Handled> {
    const key = keyInPath(call.path, OBJECTS_PREFIX);
    demand(call, 'read', key);
    const { quorumDefaults, reconcile } = await this.options.buckets.rulesFor(key);
    const { quorum, isExplained } = this.params(call, quorumDefaults);
    if (isExplained) demand(call, 'admin', key);
    const reports = isExplained ? [] : undefined;
    const conditions = readConditions(call);
    const clientContext = this.options.requests.verifyContext(key, call.header('circlet-context'));
    const bytesMax = SIBLINGS_RESPONSE_BYTES_MAX;
    const result = await this.options.requests.get({
      key,
      quorum,
      clientContext,
      bytesMax,
      reconcile,
      reports,
    });
    return explained(call, reports, this.shortcut(conditions, result) ?? this.answer(call, result));
  }

  async put(call: Call): Promise<Handled> {
    const key = keyInPath(call.path, OBJECTS_PREFIX);
    demand(call, 'write', key);
    const rules = await this.options.buckets.rulesFor(key);
    const head = this.writeHead(call, key, rules);
    checkCoding(call);
    const contentType = checkedContentType(call.header('content-type'));
    const meta = metaOf(call);
    const lives = { ttlSeconds: ttlOf(call), presetTtlSeconds: rules.ttlSeconds };
    const value = await call.body(Math.min(this.options.limits.valueBytes, rules.valueBytesMax));
    const body = { contentType, meta, value };
    // A slow body takes longer than it takes a bucket to change.
    const { mayOverwrite, isLastWriteWins, reconcile } = await this.options.buckets.rulesFor(key);
    if (isLastWriteWins) this.options.clock.check();
    const result = await this.options.requests.write({
      ...head,
      method: 'PUT',
      body,
      ...lives,
      reconcile,
      mayOverwrite,
    });
    return warned(metaWarning(meta), explained(call, head.reports, this.answer(call, result)));
  }

  async delete(call: Call): Promise<Handled> {
    // A value that was deleted is not there to be returned, and a 404 would say that nothing was done.
    const key = keyInPath(call.path, OBJECTS_PREFIX);
    demand(call, 'write', key);
    const head = {
      ...this.writeHead(call, key, await this.options.buckets.rulesFor(key)),
      returnValue: false,
    };
    const result = await this.options.requests.write({
      ...head,
      method: 'DELETE',
      body: undefined,
      ttlSeconds: undefined,
    });
    return explained(call, head.reports, this.answer(call, result));
  }

  /** What the head of a write says, checked before a byte of its body is taken. */
  private writeHead(
    call: Call,
    key: FullKey,
    { quorumDefaults, reconcile, isLastWriteWins }: BucketRules,
  ): WriteHead {
    const { quorum, returnValue, isExplained } = this.params(call, quorumDefaults);
    const condition = writeCondition(call);
    // Whether a condition holds says what is there.
    if (returnValue || condition !== undefined) demand(call, 'read', key);
    if (isExplained) demand(call, 'admin', key);
    const reports = isExplained ? [] : undefined;
    const clientContext = this.options.requests.verifyContext(key, call.header('circlet-context'));
    const idempotency = checkedIdempotency(call.header('idempotency-key'), call.header('circlet-sequence'));
    if (isLastWriteWins) this.options.clock.check();
    const bytesMax = SIBLINGS_RESPONSE_BYTES_MAX;
    const principal = call.principal.name;
    return {
      key,
      quorum,
      clientContext,
      condition,
      idempotency,
      returnValue,
      bytesMax,
      reconcile,
      reports,
      principal,
    };
  }

  private params(call: Call, preset: QuorumDefaults): ObjectParams {
    return objectParams(call.query, this.options.replicas(), preset);
  }

  /** What a get is answered instead of what was found, if anything. */
  private shortcut(conditions: ReadConditions | undefined, result: ObjectResult): Handled | undefined {
    if (conditions === undefined || result.kind !== 'shown') return undefined;
    const { status, etag, token, isOfNow = false } = result.representation;
    if (status === 404) return undefined;
    const headers = withToken({ ...tagged(etag), 'Cache-Control': 'no-cache' }, token);
    if (!isMatch(conditions, etag)) return { problem: NOT_MATCHED, headers };
    return isUnmodified(conditions, etag) && !isOfNow ? { status: 304, headers, body: null } : undefined;
  }

  private answer(call: Call, result: ObjectResult): Handled {
    if (result.kind === 'failed') return { problem: seenBy(call, result.problem), headers: {} };
    if (result.kind === 'shown') return this.show(call, result.representation);
    const headers = withToken(tagged(result.etag), result.token);
    if (result.isSuperseded === true) headers['Circlet-Superseded'] = 'true';
    return { status: 204, headers, body: null };
  }

  private show(call: Call, representation: Representation): Handled {
    const { status, token, parts } = representation;
    if (status === 404) return { problem: NOTHING_STORED, headers: withToken({}, token) };
    const [part] = parts;
    if (status === 200 && part !== undefined) {
      return { status, headers: valueHeaders(part, token), body: part.value };
    }
    return prefersJson(call.header('accept'))
      ? siblingsAsJson(representation)
      : this.siblingsAsParts(representation);
  }

  private siblingsAsParts(representation: Representation): Reply {
    const { parts, unmerged } = representation;
    const { contentType, body } = multipart(parts, this.options.randomBytes, conflictOf(unmerged).detail);
    return { status: 300, headers: siblingsHeaders(contentType, representation), body };
  }
}

function explained(call: Call, reports: readonly OperationReport[] | undefined, handled: Handled): Handled {
  if (reports === undefined) return handled;
  const text = JSON.stringify(explanationOf(call.traceId, reports));
  return { ...handled, headers: { ...handled.headers, [EXPLAIN_HEADER]: text } };
}

function warned(warning: string | undefined, handled: Handled): Handled {
  if (warning === undefined) return handled;
  return { ...handled, headers: { ...handled.headers, [WARNING_HEADER]: warning } };
}

function demand({ principal }: Call, right: Right, key: FullKey): void {
  principal.demand(right, bucketOf(key));
}

/** How it came about is for those who may ask for that. */
function seenBy({ path, principal }: Call, problem: Problem): Problem {
  if (problem.reports === undefined) return problem;
  const isSeen = principal.may('admin', bucketOf(keyInPath(path, OBJECTS_PREFIX)));
  return isSeen ? problem : { ...problem, reports: undefined };
}

const NOT_MATCHED: Problem = {
  code: 'precondition_failed',
  detail: 'What is stored is not what If-Match names.',
};

/**
 * Values are whatever clients stored, under whatever type they named. A browser must not guess another type, nor run one
 * as a page of this origin; a cache has to ask before it answers in our place, or a client would not read its own writes.
 */
const VALUE_GUARDS: HeaderFields = {
  'Cache-Control': 'no-cache',
  'X-Content-Type-Options': 'nosniff',
  'Content-Security-Policy': 'sandbox',
};

function valueHeaders(part: Part, token: string | undefined): HeaderFields {
  const headers: HeaderFields = {
    'Content-Type': part.contentType,
    ETag: part.etag,
    'Last-Modified': httpDate(part.writtenAtMs),
    ...VALUE_GUARDS,
  };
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
    ...tagged(etag),
    Vary: 'Accept',
    ...VALUE_GUARDS,
  };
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

function tagged(etag: string | undefined): HeaderFields {
  return etag === undefined ? {} : { ETag: etag };
}

function withToken(headers: HeaderFields, token: string | undefined): HeaderFields {
  if (token !== undefined) headers['Circlet-Context'] = token;
  return headers;
}

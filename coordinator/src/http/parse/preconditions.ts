import type { AtomicCondition } from '../../core/atomic/contract.ts';
import type { Condition } from '../../core/client.ts';
import type { HttpRequest } from '../request.ts';
import { type Problem, Refused, invalidParameter } from '../../service/problems.ts';

/**
 * Parses the condition of a write to an ordinary key, which is checked against what the coordinator reads. Two writers can
 * pass at the same moment. With a context each replaces only what it has read, as it would without a condition. Any other
 * condition would tell both that they had won.
 */
export function objectWriteCondition(request: HttpRequest): Condition | undefined {
  const condition = writeCondition(request);
  if (condition === undefined) return undefined;
  if (condition.kind === 'absent')
    throw invalidParameter(
      'if_none_match',
      'An ordinary key takes no If-None-Match on a write, because two writers could both find it absent. To create a key only once, use an atomic key under /v1/atomic.',
    );
  if (request.header('circlet-context') !== undefined) return condition;
  throw invalidParameter(
    'if_match',
    'On an ordinary key, If-Match needs the Circlet-Context of the read, and two writers can still both pass. For compare-and-set, use an atomic key under /v1/atomic.',
  );
}

/**
 * Parses the condition of a write (RFC 9110, section 13). An unsupported condition is rejected, so that a client never
 * mistakes an unguarded write for a guarded one.
 */
function writeCondition(request: HttpRequest): Condition | { readonly kind: 'absent' } | undefined {
  const ifMatch = request.header('if-match');
  const ifNoneMatch = request.header('if-none-match');
  rejectUnsupportedHeaders(request);
  if (ifMatch === undefined && ifNoneMatch === undefined) return undefined;
  if (ifMatch !== undefined && ifNoneMatch !== undefined) {
    throw invalidParameter('if_match', 'Send either If-Match or If-None-Match, not both.');
  }
  if (ifMatch !== undefined) return { kind: 'matches', etags: strong(entityTags(ifMatch, 'if_match')) };
  if (ifNoneMatch?.trim() === '*') return { kind: 'absent' };
  throw invalidParameter(
    'if_none_match',
    'On a write, If-None-Match must be "*", which writes only if the key has no live value.',
  );
}

/** Parses the condition of a compare-and-set, which may also be `If-Match: revision=N`. */
export function atomicWriteCondition(request: HttpRequest): AtomicCondition | undefined {
  const ifMatch = request.header('if-match');
  if (!ifMatch?.startsWith(REVISION) || request.header('if-none-match') !== undefined)
    return writeCondition(request);
  rejectUnsupportedHeaders(request);
  const digits = ifMatch.slice(REVISION.length);
  if (/^[1-9]\d{0,19}$/.test(digits) && BigInt(digits) < 2n ** 64n)
    return { kind: 'revision', revision: BigInt(digits) };
  throw invalidParameter(
    'if_match',
    'If-Match: revision=N takes one Circlet-Revision, from 1 to 2^64 - 1. To require that the key has no value, send If-None-Match: *.',
  );
}

const REVISION = 'revision=';

export interface ReadConditions {
  readonly ifMatch: readonly string[] | undefined;
  readonly ifNoneMatch: readonly string[] | undefined;
}

/** Parses the conditions of a read, so that a malformed one is rejected before any replica is contacted. */
export function readConditions(request: HttpRequest): ReadConditions | undefined {
  const ifMatch = request.header('if-match');
  // A client that polls has no tag for its first request.
  const ifNoneMatch = request.header('if-none-match') || undefined;
  if (ifMatch === undefined && ifNoneMatch === undefined) return undefined;
  return {
    ifMatch: ifMatch === undefined ? undefined : strong(entityTags(ifMatch, 'if_match')),
    ifNoneMatch: ifNoneMatch === undefined ? undefined : entityTags(ifNoneMatch, 'if_none_match'),
  };
}

export const NOT_MATCHED: Problem = {
  code: 'precondition_failed',
  detail: 'The current ETag is not listed in If-Match.',
};

/** A client that echoes the ETag through a compressing proxy fails every condition, and reading again does not help. */
export function explainRewrittenTag(request: HttpRequest, problem: Problem): Problem {
  if (
    problem.code !== 'precondition_failed' ||
    !/W\/"|-(?:gzip|br|zstd)"/.test(request.header('if-match') ?? '')
  )
    return problem;
  const detail =
    'If-Match has a tag that a compressing proxy has rewritten, which never matches; nothing was written. Send the tag from the header Circlet-ETag.';
  return { ...problem, detail };
}

export function isMatch({ ifMatch }: ReadConditions, etag: string | undefined): boolean {
  return ifMatch === undefined || includes(ifMatch, etag);
}

export function isUnmodified({ ifNoneMatch }: ReadConditions, etag: string | undefined): boolean {
  return (
    ifNoneMatch !== undefined &&
    includes(
      ifNoneMatch.map((tag) => tag.replace(WEAK, '')),
      etag,
    )
  );
}

function includes(tags: readonly string[], etag: string | undefined): boolean {
  return tags.includes('*') || (etag !== undefined && tags.includes(etag));
}

/** Drops weak tags, which never match in a strong comparison. */
function strong(tags: readonly string[]): readonly string[] {
  return tags.filter((tag) => !WEAK.test(tag));
}

const WEAK = /^W\//;
/** Matches the next tag. A list may have empty elements (RFC 9110, section 5.6.1). */
const TAG = /[\t ,]*((?:W\/)?"[\x21\x23-\x7e\x80-\xff]*")[\t ]*(?=,|$)/y;
const REST = /^[\t ,]*$/;

/** Parses a list of entity tags, or a lone `*`. */
function entityTags(text: string, name: 'if_match' | 'if_none_match'): readonly string[] {
  if (text.trim() === '*') return ['*'];
  const tags: string[] = [];
  TAG.lastIndex = 0;
  let end = 0;
  for (let found = TAG.exec(text); found?.[1] !== undefined; found = TAG.exec(text)) {
    tags.push(found[1]);
    end = TAG.lastIndex;
  }
  if (tags.length > 0 && REST.test(text.slice(end))) return tags;
  throw invalidParameter(
    name,
    text.startsWith(REVISION)
      ? 'A revision can be a condition only in the If-Match of a write to an atomic key.'
      : 'If-Match and If-None-Match take entity tags in double quotes, separated by commas, or "*". A write to an atomic key also takes If-Match: revision=N.',
  );
}

/** Rejects headers that ask for a kind of conditional or partial write that Circlet does not support. */
function rejectUnsupportedHeaders(request: HttpRequest): void {
  if (request.header('if-unmodified-since') !== undefined) {
    throw invalidParameter(
      'if_unmodified_since',
      'If-Unmodified-Since is not supported. Use If-Match instead.',
    );
  }
  if (request.header('content-range') !== undefined) {
    throw invalidParameter('content_range', 'Content-Range is not supported. Send the whole value.');
  }
}

export function checkBodyEncoding(request: HttpRequest): void {
  const encoding = request.header('content-encoding') ?? '';
  const transfer = request.header('transfer-encoding') ?? '';
  const isPlain =
    (encoding === '' || encoding.toLowerCase() === 'identity') &&
    (transfer === '' || transfer.toLowerCase() === 'chunked');
  if (isPlain) return;
  throw new Refused({
    code: 'unsupported_media_type',
    detail:
      'Encoded bodies are not supported. Send the body without Content-Encoding and without a compressing Transfer-Encoding.',
  });
}

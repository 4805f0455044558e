import type * as wire from '@circlet/shared/api/objects.ts';
import { fromBase64, fromUtf8, parseJson } from './bytes.ts';
import { CircletError, type Outcome, withOutcome } from './errors.ts';
import { asExplanation, problemError, responseError, saysNoValue } from './problems.ts';
import { mismatch, type Shape } from './shape.ts';
import type { TransportResponse } from './transport/transport.ts';
import type { Expiry, KeyPage, PatchResult, ReadResult, Sibling, TouchResult, WriteResult } from './types.ts';
import type { StreamClock } from './watch/clock.ts';
import type { RawWatchEvent } from './watch/types.ts';

/** Turns responses into results. Another program may be listening at the URL, so nothing is taken on trust. */

// Wire types stay out of exported signatures, so that the package's declarations need neither @circlet/api nor zod.

const VALUE = {
  'etag?': 'string',
  'contentType?': 'string',
  'lastModified?': 'string',
  'meta?': {},
  'deleted?': 'boolean',
  'ttlSeconds?': 'number',
  'expiresAt?': 'string',
  'valueBase64?': 'string',
} as const;

const CONFLICT = { reason: 'string', detail: 'string' } as const;

const RESULT = {
  ...VALUE,
  'conflict?': CONFLICT,
  'context?': 'string',
  'degraded?': 'boolean',
  'existed?': 'boolean',
  'revision?': 'string',
  'siblings?': [VALUE],
  'siblingsOmitted?': 'number',
} as const;

const PAGE: Shape = {
  'keys?': ['string'],
  'prefixes?': ['string'],
  'objects?': [{ ...RESULT, key: 'string', 'bytes?': 'number', 'siblingCount?': 'number' }],
  'cursor?': 'string',
  complete: 'boolean',
  'degraded?': 'boolean',
  missing: ['number'],
};

const EVENTS = new Map<string | undefined, Shape>([
  ['reset', { reason: 'string' }],
  ['change', { ...RESULT, key: 'string', status: 'number' }],
  ['synced', {}],
  ['cursor', { current: 'boolean', elapsedMs: 'number', time: 'string' }],
  ['unreadable', { key: 'string' }],
]);

type Head = Omit<TransportResponse, 'body'>;

const NOT_A_COORDINATOR = 'check that the URL is that of a Circlet coordinator';

function unexpected(
  { status, headers }: Head,
  { fault, advice }: { readonly fault?: string; readonly advice?: string },
  outcome?: Outcome,
): CircletError {
  return new CircletError(`Unexpected response (${status}): ${[fault, advice].filter(Boolean).join('; ')}.`, {
    code: 'unexpected_response',
    summary: fault === undefined ? `${status}` : `${status}, ${fault}`,
    status,
    traceId: headers['circlet-trace-id'],
    outcome,
  });
}

export function jsonOf(response: TransportResponse, shape: Shape, outcome?: Outcome): unknown {
  const json = parseJson(fromUtf8(response.body));
  if (json === undefined)
    throw unexpected(response, { fault: 'the body is not JSON', advice: NOT_A_COORDINATOR }, outcome);
  const fault = mismatch(json, shape);
  if (fault !== undefined) throw unexpected(response, { fault }, outcome);
  return json;
}

function headOf({ headers }: TransportResponse): WriteResult & Pick<ReadResult, 'degraded'> {
  const explanation = asExplanation(parseJson(headers['circlet-explain']));
  const existed = headers['circlet-existed'];
  return {
    context: headers['circlet-context'],
    etag: etagOf(headers),
    traceId: headers['circlet-trace-id'],
    ...(explanation && { explanation }),
    ...(headers['circlet-degraded'] === 'true' && { degraded: true }),
    ...(headers['circlet-replayed'] === 'true' && { replayed: true }),
    ...(headers['circlet-superseded'] === 'true' && { superseded: true }),
    ...revisionOf(headers['circlet-revision']),
    ...(existed !== undefined && { existed: existed === 'true' }),
    ...(headers['circlet-warning'] !== undefined && { warning: headers['circlet-warning'] }),
    ...(headers['circlet-reconcile'] === 'lww' && { lastWriteWins: true }),
  };
}

function expiryOf(headers: TransportResponse['headers']): Expiry {
  const ttl = headers['circlet-ttl'];
  return { ttlSeconds: ttl === undefined ? undefined : Number(ttl), expiresAt: headers['circlet-expires'] };
}

/** A proxy that compresses a response marks its `ETag` as weak or appends the encoding, and that tag would never match. */
export function etagOf(headers: TransportResponse['headers']): string | undefined {
  return headers['circlet-etag'] ?? headers['etag'];
}

function revisionOf(text: string | undefined): Pick<WriteResult, 'revision'> | undefined {
  return text !== undefined && /^\d{1,20}$/.test(text) ? { revision: BigInt(text) } : undefined;
}

/** Many servers respond 200 or 204 to anything. A coordinator adds at least one of these headers. */
function isFromCoordinator({ context, traceId }: WriteResult): boolean {
  return context !== undefined || traceId !== undefined;
}

export function writeResult(response: TransportResponse): WriteResult {
  const head = headOf(response);
  if (response.status === 204 && isFromCoordinator(head)) return head;
  throw unexpected(response, { advice: NOT_A_COORDINATOR }, 'unknown');
}

export function patchResult(response: TransportResponse): PatchResult {
  const head = headOf(response);
  if (response.status !== 200 || !isFromCoordinator(head))
    throw unexpected(response, { advice: NOT_A_COORDINATOR }, 'unknown');
  const { counter } = jsonOf(response, { 'counter?': 'number' }, 'unknown') as { counter?: number | null };
  return { ...head, ...expiryOf(response.headers), counter: counter ?? undefined };
}

/** Undefined if the key has no value. */
export function touchResult(response: TransportResponse): TouchResult | undefined {
  if (response.status !== 404) return { ...writeResult(response), ...expiryOf(response.headers) };
  if (saysNoValue(parseJson(fromUtf8(response.body)))) return undefined;
  throw responseError(response, true);
}

/** Reads the response to a get with `If-None-Match: *`, which has a body only if a proxy has dropped that header. */
export function presenceOf(response: TransportResponse): Presence {
  if (response.status === 304 && isFromCoordinator(headOf(response)))
    return response.headers['circlet-conflict'] === undefined ? 'value' : 'siblings';
  const { siblings, omitted } = readResult(response);
  if (siblings.length === 0) return 'missing';
  return siblings.length + omitted === 1 ? 'value' : 'siblings';
}

export type Presence = 'missing' | 'value' | 'siblings';

export function readResult(response: TransportResponse): ReadResult {
  const head = headOf(response);
  if (response.status === 404) {
    if (!saysNoValue(parseJson(fromUtf8(response.body)))) throw responseError(response, false);
    return { ...head, siblings: [], omitted: 0 };
  }
  if (response.status === 300) {
    const body = jsonOf(response, { siblings: [VALUE], 'conflict?': CONFLICT }) as wire.Siblings;
    const siblings = body.siblings.map((each) => siblingOf(response, each));
    const omitted = Number(response.headers['circlet-siblings-omitted'] ?? 0);
    return { ...head, siblings, omitted, ...(body.conflict && { conflict: body.conflict }) };
  }
  if (response.status !== 200 || !isFromCoordinator(head))
    throw unexpected(response, { advice: NOT_A_COORDINATOR });
  return { ...head, siblings: [onlySibling(response)], omitted: 0 };
}

const META_PREFIX = 'circlet-meta-';
const CONTENT_TYPE_DEFAULT = 'application/octet-stream';

function onlySibling({ headers, body }: TransportResponse): Sibling {
  const meta = Object.entries(headers)
    .filter(([name]) => name.startsWith(META_PREFIX))
    .map(([name, text]) => [name.slice(META_PREFIX.length), text] as const);
  const modifiedMs = Date.parse(headers['last-modified'] ?? '');
  return {
    value: body,
    deleted: false,
    contentType: headers['content-type'] ?? CONTENT_TYPE_DEFAULT,
    meta: Object.fromEntries(meta),
    etag: etagOf(headers),
    lastModified: Number.isNaN(modifiedMs) ? undefined : new Date(modifiedMs).toISOString(),
    ...expiryOf(headers),
  };
}

function siblingOf(response: Head, json: Omit<wire.BatchResult, 'status'> | wire.Sibling): Sibling {
  const { contentType = CONTENT_TYPE_DEFAULT, meta = {}, etag, lastModified, ttlSeconds, expiresAt } = json;
  const deleted = 'deleted' in json && json.deleted;
  const base64 = deleted ? '' : json.valueBase64;
  const value = typeof base64 === 'string' ? fromBase64(base64) : undefined;
  if (value === undefined) throw unexpected(response, { fault: 'valueBase64 is not base64' });
  return { value, deleted, contentType, meta, etag, lastModified, ttlSeconds, expiresAt };
}

/** One result of a batch or one object of a page. */
function embeddedResult(response: Head, json: wire.BatchResult, hasValue: boolean): ReadResult {
  return {
    context: json.context,
    etag: json.etag,
    traceId: response.headers['circlet-trace-id'],
    siblings: hasValue ? (json.siblings ?? [json]).map((each) => siblingOf(response, each)) : [],
    omitted: json.siblingsOmitted ?? 0,
    ...(json.conflict && { conflict: json.conflict }),
    ...revisionOf(json.revision),
    ...(json.degraded === true && { degraded: true }),
    ...(json.superseded === true && { superseded: true }),
    ...(json.replayed === true && { replayed: true }),
    ...(typeof json.existed === 'boolean' && { existed: json.existed }),
    ...(typeof json.warning === 'string' && { warning: json.warning }),
    ...(json.reconcile === 'lww' && { lastWriteWins: true }),
  };
}

/** The results of a batch of `count` operations, as the coordinator sent them. */
export function batchJson(response: TransportResponse, count: number): readonly unknown[] {
  const { results } = jsonOf(response, { results: [{ ...RESULT, status: 'number' }] }) as wire.BatchAnswer;
  if (results.length === count) return results;
  throw unexpected(response, { fault: `${results.length} results for ${count} operations` });
}

/** `isWrite` has an entry for each operation of the request. */
export function batchResults(
  response: TransportResponse,
  isWrite: readonly boolean[],
): (ReadResult | CircletError)[] {
  try {
    const results = batchJson(response, isWrite.length) as readonly wire.BatchResult[];
    return results.map((json, at) => {
      const isGet = isWrite[at] === false;
      if (json.status < 400) return embeddedResult(response, json, isGet);
      if (json.status === 404 && isGet) return embeddedResult(response, json, false);
      return problemError(json.problem, json.status, response.headers, !isGet);
    });
  } catch (error) {
    throw withOutcome(error, 'unknown');
  }
}

export function notAnEventStream(response: Head): CircletError {
  return unexpected(response, { fault: 'the body is not an event stream', advice: NOT_A_COORDINATOR });
}

/** Undefined for an event that a later release has added. */
export function watchEvent(
  response: Head,
  clock: StreamClock,
  type?: string,
  data?: string,
  id?: string,
): RawWatchEvent | undefined {
  const shape = EVENTS.get(type);
  if (shape === undefined) return undefined;
  const parsed = parseJson(data);
  const fault = mismatch(parsed, shape, type);
  if (fault !== undefined) throw unexpected(response, { fault });
  const json = parsed as wire.BatchResult & {
    key: string;
    reason: string;
    current: boolean;
    elapsedMs: number;
    time: string;
  };
  if (type === 'reset') return { type, reason: json.reason };
  if (type === 'cursor')
    return {
      type,
      cursor: id || undefined,
      current: json.current,
      ageMs: clock.onHeartbeat(json.elapsedMs, json.time),
    };
  if (type === 'unreadable')
    return { type, key: json.key, error: problemError(json.problem, 500, response.headers, false) };
  if (type !== 'change') return { type: 'synced' };
  const read = embeddedResult(response, json, json.status !== 404);
  return { type, key: json.key, ...read, expiresInMs: read.siblings.map((each) => clock.expiresInMs(each)) };
}

export function keyPage(response: TransportResponse, hasSummaries: boolean): KeyPage {
  const page = jsonOf(response, PAGE) as wire.KeyPage;
  const objects = page.objects ?? [];
  return {
    keys: page.keys ?? objects.map(({ key }) => key),
    prefixes: page.prefixes ?? [],
    objects: hasSummaries
      ? []
      : objects.map((json) => ({ key: json.key, ...embeddedResult(response, json, true) })),
    summaries: hasSummaries
      ? objects.map(({ key, bytes, siblingCount, contentType, lastModified, ttlSeconds, expiresAt }) => ({
          key,
          bytes,
          siblingCount,
          contentType,
          lastModified,
          ttlSeconds,
          expiresAt,
        }))
      : [],
    cursor: page.cursor ?? undefined,
    complete: page.complete,
    ...(page.degraded && { degraded: true }),
    missing: page.missing,
    traceId: response.headers['circlet-trace-id'],
  };
}

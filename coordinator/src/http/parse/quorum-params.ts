import { WAIT_SECONDS_MAX } from '@circlet/shared/api/codes.ts';
import { KEYS_DEFAULT, KEYS_MAX, querySchemas } from '@circlet/shared/api/query.ts';
import {
  REPLICAS_MAX,
  TIMEOUT_MS_DEFAULT,
  TIMEOUT_MS_MAX,
  TIMEOUT_MS_MIN,
} from '@circlet/shared/protocol/limits.ts';
import type * as z from 'zod';
import type { Quorum, QuorumLevel } from '../../core/client.ts';
import { countFor } from '../../core/request/quorum.ts';
import { parseQuery } from './query.ts';
import { invalidParameter } from '../../service/problems.ts';
import { type QuorumDefaults, NO_QUORUM_DEFAULTS } from '../../service/buckets/quorum-defaults.ts';

/**
 * The query parameters of an object request: `r w pr pw timeout sloppy explain returnvalue replace single`. The
 * schema that validates them depends on N, and `/openapi.json` publishes the same schema.
 */
export interface ObjectParams {
  readonly quorum: Quorum;
  /** A put responds like a get that is at least as new as the write. */
  readonly returnValue: boolean;
  /** The response reports the replica calls behind it. */
  readonly isExplained: boolean;
  /** A put replaces whatever the key holds. */
  readonly replaces?: true | undefined;
  /** A get responds with 409 in place of 300. */
  readonly isSingle?: true | undefined;
}

export function objectParams(
  query: string,
  replicas: number,
  bucketDefaults = NO_QUORUM_DEFAULTS,
  method = 'GET',
): ObjectParams {
  const rules = queryRulesFor(replicas);
  if (query === '' && bucketDefaults === NO_QUORUM_DEFAULTS) return rules.defaults;
  const schema = isRead(method) ? rules.objectGet : method === 'PUT' ? rules.objectPut : rules.object;
  const parameters = parseQuery(query);
  if ('returnvalue' in parameters && schema === rules.object)
    throw invalidParameter(
      'returnvalue',
      'On an ordinary key only a PUT takes returnvalue; nothing was changed. A DELETE can return the value only of an atomic key, under /v1/atomic.',
    );
  const parsed = schema.safeParse(parameters);
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], schema);
  return {
    quorum: quorumOf({ ...bucketDefaults, ...parsed.data }, replicas),
    returnValue: 'returnvalue' in parsed.data,
    isExplained: parsed.data.explain === '1',
    replaces: 'replace' in parsed.data || undefined,
    isSingle: 'single' in parsed.data || undefined,
  };
}

function isRead(method: string): boolean {
  return method === 'GET' || method === 'HEAD';
}

/** Parses the query of a watch. The key and the prefix have one character per byte. */
export function watchParams(query: string): z.output<QueryRules['watch']> {
  const schema = queryRulesFor(1).watch;
  const parsed = schema.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], schema);
  return parsed.data;
}

/** Returns how many seconds a request may wait for a lock. */
export function lockWaitSeconds(query: string): number {
  return parseAtomicQuery(query, queryRulesFor(1).lock).wait ?? 0;
}

export function optionalLeaseParam(query: string): string | undefined {
  return parseAtomicQuery(query, queryRulesFor(1).release).lease;
}

export function leaseParam(query: string): string {
  return parseAtomicQuery(query, queryRulesFor(1).lease).lease;
}

/** Returns the bucket to which the query of `/v1/usage` limits the response, if any. */
export function usageBucket(query: string): string | undefined {
  const schema = queryRulesFor(1).usage;
  const parsed = schema.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], schema);
  return parsed.data.bucket && Buffer.from(parsed.data.bucket, 'latin1').toString();
}

/** Parses a batch's query. Returns a function that combines it with the defaults of an operation's bucket. */
export function batchQuorum(query: string, replicas: number): (bucketDefaults: QuorumDefaults) => Quorum {
  const rules = queryRulesFor(replicas);
  const parsed = rules.batch.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], rules.batch);
  const quorum = quorumOf(parsed.data, replicas);
  return (bucketDefaults) =>
    bucketDefaults === NO_QUORUM_DEFAULTS
      ? quorum
      : quorumOf({ ...bucketDefaults, ...parsed.data }, replicas);
}

export interface ListParams {
  readonly quorum: Quorum;
  /**
   * The quorum for reading single keys. At least a majority, so that one stale owner cannot hide a key that
   * another listed.
   */
  readonly readQuorum: Quorum;
  /** The client has sent `r=1`, and takes what the reachable replicas have, even if a vnode has none. */
  readonly acceptsGaps: boolean;
  /** These four have one character per byte. */
  readonly prefix: string;
  readonly start: string;
  readonly end: string | undefined;
  readonly delimiter: string;
  readonly reverse: boolean;
  readonly cursor: string | undefined;
  readonly limit: number;
  readonly values: boolean | 'meta';
}

/** Parses a listing's query. By default, a listing needs as many nodes for each key as a get does. */
export function listParams(query: string, replicas: number): ListParams {
  const rules = queryRulesFor(replicas);
  const parsed = rules.list.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], rules.list);
  return listParamsOf(parsed.data, replicas);
}

function listParamsOf(query: z.output<QueryRules['list']>, replicas: number): ListParams {
  const { prefix = '', start = '', end, delimiter = '', cursor, values, r, timeout } = query;
  const quorum = quorumOf({ r, timeout }, replicas);
  const majority = quorumOf({ timeout }, replicas);
  return {
    quorum,
    readQuorum: quorum.r < majority.r ? majority : quorum,
    acceptsGaps: r === '1' || r === 'one',
    prefix,
    start,
    end,
    delimiter,
    reverse: query.reverse === '1',
    cursor,
    limit: query.limit ?? KEYS_DEFAULT,
    values: values === 'meta' ? values : values === '1',
  };
}

/** The query parameters of a request for an atomic key. */
export interface AtomicParams {
  readonly timeoutMs: number;
  readonly isExplained: boolean;
  /** A delete responds with the value that it deleted. */
  readonly returnValue: boolean;
}

const ATOMIC_DEFAULTS: AtomicParams = {
  timeoutMs: TIMEOUT_MS_DEFAULT,
  isExplained: false,
  returnValue: false,
};

export function atomicParams(query: string, method: string): AtomicParams {
  if (query === '') return ATOMIC_DEFAULTS;
  const { atomic, atomicGet, atomicPut, atomicDelete } = queryRulesFor(1);
  const parsed = parseAtomicQuery(
    query,
    method === 'DELETE' ? atomicDelete : isRead(method) ? atomicGet : method === 'PUT' ? atomicPut : atomic,
  );
  const { timeout = TIMEOUT_MS_DEFAULT, explain } = parsed;
  return { timeoutMs: timeout, isExplained: explain === '1', returnValue: 'returnvalue' in parsed };
}

/** Parses the query of an atomic listing. It contacts a majority, which has every acknowledged write. */
export function atomicListParams(query: string, replicas: number): ListParams {
  return listParamsOf({ ...parseAtomicQuery(query, queryRulesFor(1).atomicList), r: 'quorum' }, replicas);
}

/** Returns whether the query of `locate` asks for the atomic key. That route ignores other parameters. */
export function locatesAtomicKey(query: string): boolean {
  if (!query.includes('atomic')) return false;
  const schema = queryRulesFor(1).locate;
  const parsed = schema.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], schema);
  return parsed.data.atomic === '1';
}

/** Returns whether the query of `traffic` asks for the load. That route ignores other parameters. */
export function wantsLoad(query: string): boolean {
  if (!query.includes('load')) return false;
  const schema = queryRulesFor(1).traffic;
  const parsed = schema.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], schema);
  return parsed.data.load === '1';
}

/** The schemas of atomic keys have no quorums, so they are the same for every N. */
function parseAtomicQuery<S extends z.ZodObject>(query: string, schema: S): z.output<S> {
  const parameters = parseQuery(query);
  const parsed = schema.safeParse(parameters);
  if (parsed.success) return parsed.data;
  const quorum = QUORUM_NAMES.find((name) => name in parameters);
  if (quorum !== undefined)
    throw invalidParameter(
      quorum,
      `Atomic keys take no ${quorum}: they always use a majority of their owners.`,
    );
  if ('returnvalue' in parameters && !('returnvalue' in schema.shape))
    throw invalidParameter(
      'returnvalue',
      'On atomic keys only a DELETE takes returnvalue: a put stores exactly its body.',
    );
  throw refusalOf(parsed.error.issues[0], schema);
}

const QUORUM_NAMES = ['r', 'w', 'pr', 'pw', 'sloppy'] as const;

type Parsed = QuorumDefaults & { readonly timeout?: number | undefined };

function quorumOf({ r, w, pr, pw, timeout, sloppy }: Parsed, replicas: number): Quorum {
  return {
    r: countOf(r ?? 'quorum', replicas),
    withoutOwners: r === undefined && sloppy !== 'false' ? 'degrade' : 'fail',
    w: countOf(w ?? 'quorum', replicas),
    pr: pr === undefined ? 0 : countOf(pr, replicas),
    pw: pw === undefined ? 0 : countOf(pw, replicas),
    sloppy: sloppy !== 'false',
    timeoutMs: timeout ?? TIMEOUT_MS_DEFAULT,
    levels: { r: levelOf(r ?? 'quorum'), w: levelOf(w ?? 'quorum'), pr: levelOf(pr), pw: levelOf(pw) },
  };
}

function levelOf(text: string | undefined): QuorumLevel | undefined {
  return text === 'quorum' || text === 'all' ? text : undefined;
}

/** A query's numbers are at most N. A bucket's can be higher, if it was set at the moment that N was lowered. */
export function countOf(text: string, replicas: number): number {
  return countFor(text === 'one' ? 1 : Number(text), levelOf(text), replicas);
}

type QueryRules = ReturnType<typeof querySchemas> & { readonly defaults: ObjectParams };

const rules: QueryRules[] = [];

/** Returns the schemas and defaults for N replicas, built once for each N. */
export function queryRulesFor(replicas: number): QueryRules {
  const n = Math.min(replicas, REPLICAS_MAX);
  return (rules[n] ??= {
    ...querySchemas(n),
    defaults: { quorum: quorumOf({}, n), returnValue: false, isExplained: false },
  });
}

/**
 * Builds the error for an invalid query. It names only known parameters, and never repeats a value or an
 * unknown name.
 */
function refusalOf(issue: z.core.$ZodIssue | undefined, schema: z.ZodObject) {
  const name = issue?.path[0];
  if (issue === undefined || typeof name !== 'string') {
    const known = Object.keys(schema.shape).join(', ');
    return invalidParameter('unknown', `Unknown query parameter. This request accepts ${known}.`);
  }
  if (issue.code === 'invalid_value') {
    if (issue.values.join() === '1') return invalidParameter(name, `${name} must be 1 or 0.`);
    return invalidParameter(name, `${name} must be one of ${issue.values.join(', ')}.`);
  }
  if (name === 'form') return invalidParameter(name, 'form must be 1 or 0.');
  if (name === 'siblings') return invalidParameter(name, 'siblings must be json.');
  if (name === 'wait')
    return invalidParameter(name, `wait must be a whole number of seconds from 0 to ${WAIT_SECONDS_MAX}.`);
  if (name === 'lease')
    return invalidParameter(name, 'lease must be the "lease" in the response that acquired the lock.');
  if (name === 'limit') return invalidParameter(name, `limit must be a whole number from 1 to ${KEYS_MAX}.`);
  return invalidParameter(
    name,
    `${name} must be a whole number of milliseconds from ${TIMEOUT_MS_MIN} to ${TIMEOUT_MS_MAX}.`,
  );
}

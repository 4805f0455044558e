import { KEYS_DEFAULT, KEYS_MAX, querySchemas } from '@circlet/api/query.ts';
import {
  REPLICAS_MAX,
  TIMEOUT_MS_DEFAULT,
  TIMEOUT_MS_MAX,
  TIMEOUT_MS_MIN,
} from '@circlet/shared/protocol/limits.ts';
import type * as z from 'zod';
import type { Quorum } from '../../core/client.ts';
import { parseQuery } from './query.ts';
import { invalidParameter } from '../../service/problems.ts';
import { type QuorumDefaults, NO_QUORUM_DEFAULTS } from '../../service/buckets/quorum-defaults.ts';

/**
 * `r w pr pw timeout sloppy explain returnvalue` of an object call. The schema of a cluster with N replicas is the one
 * that validates and the one that `/openapi.json` shows; a call without a query string meets neither.
 */
export interface ObjectParams {
  readonly quorum: Quorum;
  /** A put answers like a get that is at least as new as it. */
  readonly returnValue: boolean;
  /** The answer says how it came about. */
  readonly isExplained: boolean;
}

export function objectParams(query: string, replicas: number, preset = NO_QUORUM_DEFAULTS): ObjectParams {
  const rules = rulesOf(replicas);
  if (query === '' && preset === NO_QUORUM_DEFAULTS) return rules.defaults;
  const parsed = rules.object.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], rules.object);
  const quorum = quorumOf({ ...preset, ...parsed.data }, replicas);
  const { returnvalue, explain } = parsed.data;
  return { quorum, returnValue: returnvalue === '1', isExplained: explain === '1' };
}

/** Of a batch: what holds for each operation in it, beside what its bucket says. */
export function batchQuorum(query: string, replicas: number): (preset: QuorumDefaults) => Quorum {
  const rules = rulesOf(replicas);
  const parsed = rules.batch.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], rules.batch);
  const quorum = quorumOf(parsed.data, replicas);
  return (preset) =>
    preset === NO_QUORUM_DEFAULTS ? quorum : quorumOf({ ...preset, ...parsed.data }, replicas);
}

export interface ListParams {
  readonly quorum: Quorum;
  /** Of the reads of single keys: one owner that has missed a write must not deny what another has told. */
  readonly ofReads: Quorum;
  /** Bytes, one for each character. */
  readonly prefix: string;
  readonly cursor: string | undefined;
  readonly limit: number;
  readonly values: boolean;
}

/** Of a listing: one owner of each key is asked unless it says otherwise. */
export function listParams(query: string, replicas: number): ListParams {
  const rules = rulesOf(replicas);
  const parsed = rules.list.safeParse(parseQuery(query));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0], rules.list);
  const { prefix = '', cursor, limit, values, r = 'one', timeout } = parsed.data;
  const quorum = quorumOf({ r, timeout }, replicas);
  const usual = quorumOf({ timeout }, replicas);
  const ofReads = quorum.r < usual.r ? usual : quorum;
  return { quorum, ofReads, prefix, cursor, limit: limit ?? KEYS_DEFAULT, values: values === '1' };
}

type Parsed = QuorumDefaults & { readonly timeout?: number | undefined };

function quorumOf({ r, w, pr, pw, timeout, sloppy }: Parsed, replicas: number): Quorum {
  return {
    r: countOf(r ?? 'quorum', replicas),
    rIsExplicit: r !== undefined,
    w: countOf(w ?? 'quorum', replicas),
    pr: pr === undefined ? 0 : countOf(pr, replicas),
    pw: pw === undefined ? 0 : countOf(pw, replicas),
    sloppy: sloppy !== 'false',
    timeoutMs: timeout ?? TIMEOUT_MS_DEFAULT,
  };
}

function countOf(text: string, replicas: number): number {
  switch (text) {
    case 'quorum':
      return Math.floor(replicas / 2) + 1;
    case 'all':
      return replicas;
    case 'one':
      return 1;
    default:
      return Number(text);
  }
}

type Rules = ReturnType<typeof querySchemas> & { readonly defaults: ObjectParams };

const rules: Rules[] = [];

/** N changes with the topology only, and there are few: each has its schemas and defaults made once. */
export function rulesOf(replicas: number): Rules {
  const n = Math.min(replicas, REPLICAS_MAX);
  return (rules[n] ??= {
    ...querySchemas(n),
    defaults: { quorum: quorumOf({}, n), returnValue: false, isExplained: false },
  });
}

/** Names the parameter, which is one of ours, but never repeats the value or a name that is not. */
function refusalOf(issue: z.core.$ZodIssue | undefined, schema: z.ZodObject) {
  const name = issue?.path[0];
  if (issue === undefined || typeof name !== 'string') {
    const known = Object.keys(schema.shape).join(', ');
    return invalidParameter('unknown', `A query parameter is not known here; known are ${known}.`);
  }
  if (issue.code === 'invalid_value') {
    return invalidParameter(name, `${name} has to be one of ${issue.values.join(', ')}.`);
  }
  if (name === 'limit')
    return invalidParameter(name, `limit has to be a whole number from 1 to ${KEYS_MAX}.`);
  return invalidParameter(
    name,
    `${name} has to be a whole number of milliseconds from ${TIMEOUT_MS_MIN} to ${TIMEOUT_MS_MAX}.`,
  );
}

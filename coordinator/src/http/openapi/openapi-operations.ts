import { bucketSchema, bucketsSchema, propertiesSchema } from '@circlet/api/buckets.ts';
import { clusterSchema, locationSchema, nodesSchema, ringSchema } from '@circlet/api/cluster.ts';
import type { ProblemCode } from '@circlet/api/codes.ts';
import { explanationSchema } from '@circlet/api/explanation.ts';
import { healthSchema } from '@circlet/api/health.ts';
import {
  batchAnswerSchema,
  batchSchema,
  conflictSchema,
  keysSchema,
  operationSchema,
  resultSchema,
  siblingSchema,
  siblingsSchema,
} from '@circlet/api/objects.ts';
import { problemSchema } from '@circlet/api/problems.ts';
import * as z from 'zod';
import type { RouteId } from '../routes.ts';

/** What `/openapi.json` says of each route beside its path: the words here, the shapes from the schemas that validate. */
export interface OperationDoc {
  readonly tag: 'objects' | 'buckets' | 'cluster' | 'health';
  readonly summary: string;
  readonly description?: string;
  /** Which of the query schemas checks it. */
  readonly query?: 'object' | 'batch' | 'list';
  readonly requestHeaders?: readonly HeaderName[];
  readonly requestBody?: Content;
  readonly answers: Readonly<Record<number, AnswerDoc>>;
  readonly problems: readonly ProblemCode[];
}

export interface AnswerDoc {
  readonly description: string;
  readonly headers?: readonly HeaderName[];
  readonly content?: Content;
}

/** `bytes`: any. Otherwise JSON by this schema. */
export type Content = 'bytes' | 'siblings' | z.ZodType;

export const HEADERS = {
  'Circlet-Context':
    'The causal context: opaque, and good for this key only. Send back what you were given with what you write.',
  'Circlet-Conflict':
    'Why there are several values and what to do: the `reason` of a `Conflict`, a colon, and its `detail`.',
  'Circlet-Explain': 'With `explain=1`: how the answer came about, an `Explanation` in JSON.',
  'Circlet-Trace-Id': 'Names the request in logs and traces. On every answer.',
  'Circlet-Warning': 'The metadata of this put may not pass common proxies or clients. It says why.',
  'Circlet-Siblings-Omitted':
    'How many concurrent values did not fit. The context does not cover them, so they survive a write that names it.',
  'Circlet-Superseded':
    '`true` when the write repeated an earlier one that a later write has replaced or deleted. It changed nothing.',
  'Circlet-TTL':
    'Seconds: on a put how long the value is to live, and 0 for ever; on an answer how much longer it lives.',
  'Circlet-Sequence':
    'A whole number up to 2^48 - 1. With it, `Idempotency-Key` names a writer that has one write of this key under way at a time. A higher number is a new write, the same one a retry, and a lower one is refused.',
  'Idempotency-Key':
    '1 to 128 visible ASCII characters that make retries one write. A delete without conditions, or a put with `If-Match: *`, needs a `Circlet-Context` beside it.',
  'If-Match':
    'Write only if what is stored has one of these tags. A check of what the coordinator reads, not compare-and-set.',
  'If-None-Match':
    'On a get, `304` if nothing changed. On a write only `*`: write if no live value is there.',
  'Content-Type': 'Kept with the value. Default `application/octet-stream`.',
  ETag: 'Names the set of siblings, deletions included.',
  'Last-Modified': 'By the clock of the coordinator that took the write. Decides nothing.',
  Allow: 'The methods that this path takes.',
  'Retry-After': 'Seconds.',
  Accept: '`application/json` for several values as JSON.',
  traceparent: 'W3C trace context: problems name its trace id.',
} as const;

export type HeaderName = keyof typeof HEADERS;

/** The schemas that have names in the document. */
export const NAMED_SCHEMAS = [
  problemSchema,
  explanationSchema,
  siblingSchema,
  conflictSchema,
  siblingsSchema,
  operationSchema,
  batchSchema,
  resultSchema,
  batchAnswerSchema,
  keysSchema,
  propertiesSchema,
  bucketSchema,
  bucketsSchema,
  clusterSchema,
  nodesSchema,
  ringSchema,
  locationSchema,
  healthSchema,
] as const;

const KEY_PROBLEMS = ['invalid_key', 'invalid_parameter', 'invalid_context'] as const;
const READ_PROBLEMS = ['quorum_unavailable', 'stale_replicas', 'overloaded', 'timeout', 'internal'] as const;
const WRITE_PROBLEMS = [
  'precondition_failed',
  'too_many_siblings',
  'history_full',
  'idempotency_mismatch',
  'sequence_passed',
  'quorum_unavailable',
  'stale_replicas',
  'clock_off',
  'overloaded',
  'timeout',
  'internal',
] as const;

const BUCKET_PROBLEMS = [
  'quorum_unavailable',
  'stale_replicas',
  'overloaded',
  'timeout',
  'internal',
] as const;

const getDoc: OperationDoc = {
  tag: 'objects',
  summary: 'Get a value, or all concurrent ones',
  description: 'With `Circlet-Context`: an answer at least as new as it, or `503 stale_replicas`.',
  query: 'object',
  requestHeaders: ['Circlet-Context', 'If-None-Match', 'If-Match', 'Accept', 'traceparent'],
  answers: {
    200: {
      description:
        'The one live value, under the type it was stored with. Its metadata is in headers named `Circlet-Meta-NAME`.',
      headers: ['Circlet-Context', 'Circlet-TTL', 'ETag', 'Last-Modified'],
      content: 'bytes',
    },
    300: {
      description:
        'Several concurrent values, one part each; `Circlet-Deleted: true` marks a concurrent delete.',
      headers: ['Circlet-Conflict', 'Circlet-Context', 'Circlet-Siblings-Omitted', 'ETag'],
      content: 'siblings',
    },
    304: { description: 'Unchanged since the tag in If-None-Match.', headers: ['Circlet-Context', 'ETag'] },
  },
  problems: [...KEY_PROBLEMS, 'not_found', 'precondition_failed', ...READ_PROBLEMS],
};

const healthDoc = (summary: string): OperationDoc => ({
  tag: 'health',
  summary,
  answers: {
    200: { description: 'Yes.', content: healthSchema },
    503: { description: 'No; the checks say why.', content: healthSchema },
  },
  problems: [],
});

const clusterDoc = (
  summary: string,
  schema: z.ZodType,
  problems: readonly ProblemCode[] = [],
): OperationDoc => ({
  tag: 'cluster',
  summary,
  answers: { 200: { description: 'As this coordinator sees it.', content: schema } },
  problems: [...problems, 'not_ready', 'internal'],
});

export const OPERATION_DOCS: Record<RouteId, OperationDoc> = {
  getObject: getDoc,
  headObject: { ...getDoc, summary: 'The same without the body' },
  putObject: {
    tag: 'objects',
    summary: 'Put a value',
    description:
      'Without a context it adds a value beside those that are there; with one it replaces what that context covers. Headers named `Circlet-Meta-NAME` are kept with the value as its metadata, 4 KiB in all.',
    query: 'object',
    requestHeaders: [
      'Content-Type',
      'Circlet-Context',
      'Circlet-TTL',
      'Idempotency-Key',
      'Circlet-Sequence',
      'If-Match',
      'If-None-Match',
      'traceparent',
    ],
    requestBody: 'bytes',
    answers: {
      204: {
        description: 'Written. The context is the one sent and this write.',
        headers: ['Circlet-Context', 'Circlet-Superseded', 'Circlet-Warning', 'ETag'],
      },
      200: {
        description: 'With `returnvalue=1`: as a get.',
        headers: ['Circlet-Context', 'ETag'],
        content: 'bytes',
      },
      300: {
        description: 'With `returnvalue=1`: as a get.',
        headers: ['Circlet-Conflict', 'Circlet-Context', 'ETag'],
        content: 'siblings',
      },
    },
    problems: [
      ...KEY_PROBLEMS,
      'request_timeout',
      'value_too_large',
      'unsupported_media_type',
      ...WRITE_PROBLEMS,
    ],
  },
  deleteObject: {
    tag: 'objects',
    summary: 'Delete what was seen',
    description: 'Without a context it deletes what the coordinator reads. Concurrent writes survive.',
    query: 'object',
    requestHeaders: [
      'Circlet-Context',
      'Idempotency-Key',
      'Circlet-Sequence',
      'If-Match',
      'If-None-Match',
      'traceparent',
    ],
    answers: {
      204: {
        description: 'Deleted, or nothing was there.',
        headers: ['Circlet-Context', 'Circlet-Superseded'],
      },
    },
    problems: [...KEY_PROBLEMS, ...WRITE_PROBLEMS],
  },
  listKeys: {
    tag: 'objects',
    summary: 'The keys of a bucket',
    description:
      'Pages in the order of the bytes of the keys. No key comes twice, and none that is there all the time is left out, unless the page says what is missing.',
    query: 'list',
    requestHeaders: ['traceparent'],
    answers: { 200: { description: 'A page, also of a bucket that has no keys.', content: keysSchema } },
    problems: ['invalid_key', 'invalid_parameter', 'not_ready', 'overloaded', 'timeout', 'internal'],
  },
  batch: {
    tag: 'objects',
    summary: 'Many operations in one request',
    description: 'Operations on one key run in order, others at once. Not atomic: each has its own result.',
    query: 'batch',
    requestHeaders: ['traceparent'],
    requestBody: batchSchema,
    answers: { 200: { description: 'One result for each operation, in order.', content: batchAnswerSchema } },
    problems: [
      'invalid_parameter',
      'request_timeout',
      'value_too_large',
      'unsupported_media_type',
      'overloaded',
      'internal',
    ],
  },
  buckets: {
    tag: 'buckets',
    summary: 'The buckets that have properties',
    answers: { 200: { description: 'In the order of their names.', content: bucketsSchema } },
    problems: BUCKET_PROBLEMS,
  },
  getBucket: {
    tag: 'buckets',
    summary: 'The properties of a bucket',
    description: 'Every bucket there could be has an answer: buckets need not be created.',
    answers: { 200: { description: 'What was said of it.', content: bucketSchema } },
    problems: ['invalid_key', ...BUCKET_PROBLEMS],
  },
  putBucket: {
    tag: 'buckets',
    summary: 'Say how a bucket is read, written and reconciled',
    description:
      'Replaces all its properties; `{}` takes them back. In force on every coordinator within five seconds.',
    requestBody: propertiesSchema,
    answers: { 200: { description: 'What is in force now.', content: bucketSchema } },
    problems: [
      'invalid_key',
      'invalid_parameter',
      'request_timeout',
      'value_too_large',
      'unsupported_media_type',
      ...BUCKET_PROBLEMS,
    ],
  },
  cluster: clusterDoc('The cluster at a glance', clusterSchema),
  nodes: clusterDoc('Every storage node', nodesSchema),
  ring: clusterDoc('Who owns which vnode', ringSchema),
  locate: clusterDoc('Where a key lives', locationSchema, ['invalid_key']),
  startup: healthDoc('Has it started?'),
  live: healthDoc('Is it alive?'),
  ready: healthDoc('May it have traffic?'),
  openapi: {
    tag: 'cluster',
    summary: 'This document',
    answers: { 200: { description: 'OpenAPI 3.1.', content: z.looseObject({ openapi: z.string() }) } },
    problems: [],
  },
};

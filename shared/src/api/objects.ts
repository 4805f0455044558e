import { BATCH_OPERATIONS_MAX, TTL_SECONDS_MAX } from '../protocol/limits.ts';
import * as z from 'zod';
import { problemSchema } from './problems.ts';

/** The JSON of siblings, of key listings and of `POST /v1/batch`. */
const key = {
  bucket: z.string(),
  key: z.string(),
  atomic: z.boolean().optional().describe('Names the atomic key.'),
};
/** The conditions of a write of an atomic key, in a batch or a transaction. */
export const tagConditions = {
  ifMatch: z
    .string()
    .regex(/^(\*|"[!#-~]{0,64}")$/)
    .optional()
    .describe('The atomic key has this ETag, given with its double quotes, or with `*` any value.'),
  // Generated clients would send a constant with every operation.
  ifNoneMatch: z.string().regex(/^\*$/).optional().describe('`*`: the atomic key has no value.'),
};
const context = z.string().optional().describe('As `Circlet-Context`.');
const idempotencyKey = z.string().optional().describe('As `Idempotency-Key`.');
const sequence = z.int().min(0).optional().describe('As `Circlet-Sequence`.');
const newTtl = z.int().min(0).max(TTL_SECONDS_MAX).describe('As `Circlet-TTL`.');

export const operationSchema = z
  .discriminatedUnion('op', [
    z.strictObject({ op: z.literal('get'), ...key, context }),
    z.strictObject({
      op: z.literal('put'),
      ...key,
      context,
      contentType: z.string().optional(),
      meta: z.record(z.string(), z.string()).optional().describe('As `Circlet-Meta-*`.'),
      valueBase64: z.string().meta({ contentEncoding: 'base64' }),
      ttlSeconds: newTtl.optional(),
      keepTtl: z.boolean().optional().describe('As `Circlet-TTL: keep`.'),
      replace: z.boolean().optional().describe('As `replace=1`.'),
      ...tagConditions,
      idempotencyKey,
      sequence,
    }),
    z.strictObject({
      op: z.literal('delete'),
      ...key,
      context,
      idempotencyKey,
      sequence,
      ifMatch: tagConditions.ifMatch,
    }),
    z.strictObject({ op: z.literal('touch'), ...key, ttlSeconds: newTtl }),
  ])
  .meta({ id: 'Operation' });

export const batchSchema = z
  .strictObject({ operations: z.array(operationSchema).max(BATCH_OPERATIONS_MAX) })
  .meta({ id: 'Batch' });
/** The outer shape of a batch. Operations are validated one by one, so that an invalid one fails alone. */
export const envelopeSchema = z.strictObject({ operations: z.array(z.unknown()) });

const ttlSeconds = z
  .int()
  .optional()
  .describe('The remaining lifetime in seconds. Absent if the value does not expire.');
const dateTime = z.string().meta({ format: 'date-time' });
const expiresAt = dateTime.optional().describe('As `Circlet-Expires`.');

export const siblingSchema = z
  .object({
    etag: z.string(),
    contentType: z.string().describe('Empty for a concurrent delete.'),
    lastModified: dateTime,
    meta: z.record(z.string(), z.string()),
    deleted: z.boolean(),
    ttlSeconds,
    expiresAt,
    valueBase64: z.string(),
  })
  .meta({ id: 'Sibling' });

export const conflictSchema = z
  .object({
    reason: z.enum(['concurrent_writes', 'reconciler_failed', 'reconciler_missing']),
    detail: z.string().describe('For people; its wording may change.'),
  })
  .meta({ id: 'Conflict', description: 'Why a key has several values, and what to do.' });

/** The body of a 300 with `Accept: application/json`. */
export const siblingsSchema = z
  .object({ conflict: conflictSchema, context: z.string().optional(), siblings: z.array(siblingSchema) })
  .meta({ id: 'Siblings' });

export const resultSchema = z
  .object({
    status: z.int().describe('The HTTP status that this operation would have had as a request of its own.'),
    context: z.string().optional(),
    etag: z.string().optional(),
    revision: z.string().optional().describe('Of an atomic key, as `Circlet-Revision`.'),
    contentType: z.string().optional(),
    lastModified: dateTime.optional(),
    meta: z.record(z.string(), z.string()).optional(),
    ttlSeconds,
    expiresAt,
    valueBase64: z.string().optional(),
    conflict: conflictSchema.optional(),
    siblings: z.array(siblingSchema).optional(),
    siblingsOmitted: z.int().optional(),
    degraded: z.literal(true).optional().describe('As `Circlet-Degraded`.'),
    superseded: z.literal(true).optional().describe('As `Circlet-Superseded`.'),
    replayed: z.literal(true).optional().describe('As `Circlet-Replayed`.'),
    existed: z.boolean().optional().describe('As `Circlet-Existed`.'),
    reconcile: z.literal('lww').optional().describe('As `Circlet-Reconcile`.'),
    warning: z.string().optional().describe('As `bucket_ttl` and `sibling` in `Circlet-Warning`.'),
    final: z.literal(true).optional().describe('As `Circlet-Final`.'),
    problem: problemSchema.optional(),
  })
  .meta({ id: 'Result' });

export const keysSchema = z
  .object({
    bucket: z.string(),
    keys: z.array(z.string()).optional().describe('In byte order, descending with `reverse=1`.'),
    prefixes: z
      .array(z.string())
      .optional()
      .describe('With `delimiter`: the folders that have a live key, in the same order.'),
    objects: z
      .array(
        resultSchema
          .omit({
            revision: true,
            degraded: true,
            final: true,
            problem: true,
            superseded: true,
            replayed: true,
            existed: true,
            reconcile: true,
            warning: true,
          })
          .extend({
            key: z.string(),
            bytes: z
              .int()
              .optional()
              .describe('With `values=meta`: the size of the value, or of the siblings that a read returns.'),
            siblingCount: z.int().optional().describe('With `values=meta`, in place of `siblings`.'),
          }),
      )
      .optional()
      .describe(
        'With `values`, in place of `keys`. With `values=meta`, a key that cannot be read has only `key` and the status 503.',
      ),
    cursor: z
      .string()
      .nullable()
      .describe('Pass it as `cursor` to get the next page. Null on the last page.'),
    complete: z.boolean().describe('False only with `r=1`, if no replica of some keys responded.'),
    degraded: z.literal(true).optional().describe('As `Circlet-Degraded`.'),
    missing: z
      .array(z.int())
      .describe(
        'The vnodes with too few responding owners. Their keys may be absent from the page, or outdated.',
      ),
    warning: z.string().optional().describe('For people: `end` was empty.'),
  })
  .meta({ id: 'Keys' });

export const batchAnswerSchema = z.object({ results: z.array(resultSchema) }).meta({ id: 'BatchAnswer' });

export type BatchOperation = z.infer<typeof operationSchema>;
export type Batch = z.infer<typeof batchSchema>;
export type Sibling = z.infer<typeof siblingSchema>;
export type Conflict = z.infer<typeof conflictSchema>;
export type Siblings = z.infer<typeof siblingsSchema>;
export type BatchResult = z.infer<typeof resultSchema>;
export type BatchAnswer = z.infer<typeof batchAnswerSchema>;
export type KeyPage = z.infer<typeof keysSchema>;

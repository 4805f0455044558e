import { ATOMIC_BUCKET_BYTES_MAX } from '../atomic/key.ts';
import { KEY_BYTES_MAX, TTL_SECONDS_MAX } from '../protocol/limits.ts';
import { TRANSACTION_KEYS_MAX } from '../transaction/limits.ts';
import * as z from 'zod';
import { atomicObjectSchema, patchResultSchema, patchSchema } from './atomic.ts';
import { tagConditions } from './objects.ts';

/** The JSON of `POST /v1/transaction` and `POST /v1/snapshot`. The coordinator checks the names, to say what is wrong. */
const name = {
  bucket: z.string().meta({ minLength: 1, maxLength: ATOMIC_BUCKET_BYTES_MAX }),
  key: z.string().meta({ minLength: 1, maxLength: KEY_BYTES_MAX }),
};
const decimal = z.string().regex(/^[1-9][0-9]{0,19}$/);
const condition = {
  ...tagConditions,
  ifRevision: decimal.optional().describe('The key has a value with this revision, which is below 2^64.'),
};
const ttl = {
  ttlSeconds: z.int().min(0).max(TTL_SECONDS_MAX).optional().describe('As `Circlet-TTL`.'),
  keepTtl: z.boolean().optional().describe('As `Circlet-TTL: keep`.'),
};

export const transactionOperationSchema = z
  .discriminatedUnion('op', [
    z
      .strictObject({
        op: z.literal('put'),
        ...name,
        ...condition,
        value: z.unknown().optional().describe('Any JSON. It is stored as `application/json` by default.'),
        valueBase64: z.string().meta({ contentEncoding: 'base64' }).optional(),
        contentType: z.string().optional(),
        meta: z.record(z.string(), z.string()).optional().describe('As `Circlet-Meta-*`.'),
        ...ttl,
      })
      .meta({ id: 'TransactionPut', description: 'Needs either `value` or `valueBase64`.' }),
    z
      .strictObject({ op: z.literal('patch'), ...name, ...condition, ...patchSchema.shape, ...ttl })
      .meta({ id: 'TransactionPatch' }),
    z.strictObject({ op: z.literal('delete'), ...name, ...condition }).meta({ id: 'TransactionDelete' }),
    z
      .strictObject({
        op: z.literal('check'),
        ...name,
        ...condition,
        ifLockToken: decimal.optional().describe('The key is a lock that is held with this fencing token.'),
      })
      .meta({ id: 'TransactionCheck', description: 'Changes nothing, and needs a condition.' }),
  ])
  .meta({ id: 'TransactionOperation', description: 'An operation has at most one condition.' });

export const transactionSchema = z
  .strictObject({ operations: z.array(transactionOperationSchema).min(1).max(TRANSACTION_KEYS_MAX) })
  .meta({ id: 'Transaction', description: 'One operation for each key.' });

export const transactionResultSchema = z
  .object({
    etag: z.string().optional().describe('Of every key that was written. Absent if there were only checks.'),
    revision: atomicObjectSchema.shape.revision.optional(),
    results: z.array(patchResultSchema.pick({ counter: true })).describe('One for each operation, in order.'),
  })
  .meta({ id: 'TransactionResult' });

export const snapshotKeySchema = z.strictObject(name).meta({ id: 'SnapshotKey' });

export const snapshotSchema = z
  .strictObject({ keys: z.array(snapshotKeySchema).min(1).max(TRANSACTION_KEYS_MAX) })
  .meta({ id: 'Snapshot' });

export const snapshotResultSchema = z
  .object({
    results: z
      .array(
        atomicObjectSchema
          .omit({ key: true })
          .partial()
          .extend({
            status: z.int().describe('200, or 404 for a key without a value, which has no other field.'),
          }),
      )
      .describe('One for each key, in order.'),
  })
  .meta({ id: 'SnapshotResult' });

export type TransactionOperation = z.infer<typeof transactionOperationSchema>;
export type TransactionResult = z.infer<typeof transactionResultSchema>;
export type SnapshotResult = z.infer<typeof snapshotResultSchema>;

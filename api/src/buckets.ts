import {
  BUCKET_BYTES_MAX,
  REPLICAS_MAX,
  TTL_SECONDS_MAX,
  VALUE_BYTES_MAX,
} from '@circlet/shared/protocol/limits.ts';
import * as z from 'zod';

/**
 * What a bucket says for all requests about its keys that do not say otherwise, and what becomes of concurrent values.
 * A bucket of which nothing was said has none of these.
 */
const count = (what: string) =>
  z
    .union([z.enum(['quorum', 'all', 'one']), z.int().min(1).max(REPLICAS_MAX)])
    .optional()
    .describe(`${what} A request that names it itself decides.`);

export const propertiesSchema = z
  .strictObject({
    r: count('Replies needed to read.'),
    w: count('Durable copies needed to write.'),
    pr: count('How many of the replies have to come from owners of the key.'),
    pw: count('How many of the copies have to be on owners of the key.'),
    sloppy: z
      .boolean()
      .optional()
      .describe('Whether a node may stand in for an owner that cannot be reached.'),
    reconcile: z
      .string()
      .regex(/^[A-Za-z0-9][\w-]{0,63}$/)
      .optional()
      .describe(
        '`siblings`: readers get all concurrent values. `lww`: they get the one with the latest time, and **the others are lost**. Otherwise the name of a module that merges them.',
      ),
    ttlSeconds: z
      .int()
      .min(1)
      .max(TTL_SECONDS_MAX)
      .optional()
      .describe('How long a value lives that is put from now on, unless its put says otherwise.'),
    valueBytes: z
      .int()
      .min(1)
      .max(VALUE_BYTES_MAX)
      .optional()
      .describe('The largest value that is taken. What is there already stays.'),
  })
  .meta({ id: 'BucketProperties' });

export type BucketProperties = z.infer<typeof propertiesSchema>;

export const bucketSchema = z
  .object({
    bucket: z.string().describe(`1 to ${BUCKET_BYTES_MAX} bytes.`),
    version: z.int().describe('Grows with each change; 0 when nothing was ever said of it.'),
    changedAt: z.iso.datetime().nullable(),
    properties: propertiesSchema,
  })
  .meta({ id: 'Bucket' });

export const bucketsSchema = z.object({ buckets: z.array(bucketSchema) }).meta({ id: 'Buckets' });

export type BucketDocument = z.infer<typeof bucketSchema>;
export type BucketList = z.infer<typeof bucketsSchema>;

import { BUCKET_BYTES_MAX, REPLICAS_MAX, TTL_SECONDS_MAX, VALUE_BYTES_MAX } from '../protocol/limits.ts';
import * as z from 'zod';

/** A quorum as a number. A coordinator also refuses one above the N of its cluster. */
export const replicaCountSchema = z.int().min(1).max(REPLICAS_MAX);

/**
 * Bucket properties: defaults for requests to a bucket's keys, and how its concurrent values are resolved.
 * All are optional.
 */
const count = (meaning: string) =>
  z
    .union([z.enum(['quorum', 'all', 'one']), replicaCountSchema])
    .optional()
    .describe(`${meaning} The query parameter of the same name overrides it.`);

export const propertiesSchema = z
  .strictObject({
    r: count('Replicas that must respond to a read.'),
    w: count('Replicas that must store a write on disk.'),
    pr: count('How many of the `r` replicas must be owners of the key.'),
    pw: count('How many of the `w` replicas must be owners of the key.'),
    sloppy: z
      .boolean()
      .optional()
      .describe('Whether a fallback node may take the place of an unreachable owner.'),
    reconcile: z
      .string()
      .regex(/^[A-Za-z0-9][\w-]{0,63}$/)
      .optional()
      .describe(
        '`siblings`: readers get all concurrent values. `lww`: readers get the value with the latest timestamp, and **the others are lost**. Any other name selects a reconciler module that merges the values.',
      ),
    ttlSeconds: z
      .int()
      .min(1)
      .max(TTL_SECONDS_MAX)
      .optional()
      .describe('The lifetime in seconds of new values whose put has no TTL of its own.'),
    valueBytes: z
      .int()
      .min(1)
      .max(VALUE_BYTES_MAX)
      .optional()
      .describe(
        'The largest value that a put may have, in bytes. Larger values that are already stored remain.',
      ),
  })
  .meta({ id: 'BucketProperties' });

export type BucketProperties = z.infer<typeof propertiesSchema>;

/** A JSON merge patch (RFC 7386) of the properties. */
export const propertyChangesSchema = z
  .strictObject(
    Object.fromEntries(Object.entries(propertiesSchema.shape).map(([name, type]) => [name, type.nullable()])),
  )
  .describe('The properties to change. `null` removes one.')
  .meta({ id: 'BucketPropertyChanges' });

export const bucketSchema = z
  .object({
    bucket: z.string().describe(`1 to ${BUCKET_BYTES_MAX} bytes.`),
    version: z.int().describe('Increases with each change. 0 if the properties were never set.'),
    changedAt: z.iso.datetime().nullable(),
    properties: propertiesSchema,
  })
  .meta({ id: 'Bucket' });

export const bucketsSchema = z.object({ buckets: z.array(bucketSchema) }).meta({ id: 'Buckets' });

const keysOfOneKind = z.object({
  keys: z.int().describe('Keys that have a value. Deleted and expired keys do not count.'),
  bytes: z.int().describe('The size of one copy of their values, with all siblings.'),
});

export const usageSchema = z
  .object({
    buckets: z.array(z.object({ bucket: z.string(), ordinary: keysOfOneKind, atomic: keysOfOneKind })),
    complete: z
      .boolean()
      .describe('False if too few nodes have reported, so that buckets may be missing and figures rough.'),
  })
  .meta({ id: 'Usage' });

export type Usage = z.infer<typeof usageSchema>;
export type BucketDocument = z.infer<typeof bucketSchema>;
export type BucketList = z.infer<typeof bucketsSchema>;

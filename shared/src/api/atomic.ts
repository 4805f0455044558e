import { PATCH_DEPTH_MAX, PATCH_OPERATIONS_MAX } from '../atomic/patch-codec.ts';
import * as z from 'zod';
import { keysSchema } from './objects.ts';

/** The JSON of `/v1/atomic`: the body and response of a PATCH, and the listing. */
const path = z
  .array(z.string())
  .max(PATCH_DEPTH_MAX)
  .describe('Member names, from the outermost object inwards. `[]` is the whole value.');
const values = z.array(z.string());
/** The OpenAPI document leaves out the implicit bounds of `z.int()`, which a request can exceed. */
const safeInteger = z.int().meta({ exclusiveMinimum: -(2 ** 53), exclusiveMaximum: 2 ** 53 });

export const patchOperationSchema = z
  .discriminatedUnion('op', [
    z
      .strictObject({
        op: z.literal('increment'),
        path,
        by: safeInteger.optional().describe('May be negative. Default 1.'),
        min: safeInteger.optional().describe('The request fails if the result would be lower.'),
        max: safeInteger
          .optional()
          .describe('The request fails if the result would be higher. Not below `min`.'),
      })
      .describe('Adds to an integer. An absent one counts as 0.'),
    z
      // The set is a level too. The coordinator checks this bound, to name the depth as the cause.
      .strictObject({ op: z.literal('add'), path: path.meta({ maxItems: PATCH_DEPTH_MAX - 1 }), values })
      .describe('Adds strings to a set, which is a sorted array. An absent set counts as empty.'),
    z.strictObject({ op: z.literal('remove'), path, values }).describe('Removes strings from a set.'),
    z
      .strictObject({ op: z.literal('set'), path, value: z.unknown() })
      .describe(
        `Replaces a member, or the whole value, with any JSON. The path and the objects and arrays of the value may be at most ${PATCH_DEPTH_MAX} levels deep together.`,
      ),
    z.strictObject({ op: z.literal('unset'), path: path.min(1) }).describe('Removes a member of an object.'),
  ])
  .meta({ id: 'PatchOperation' });

export const patchSchema = z
  .strictObject({ operations: z.array(patchOperationSchema).min(1).max(PATCH_OPERATIONS_MAX) })
  .meta({ id: 'Patch', description: 'Operations that are applied in order: all of them, or none.' });

const expiry = {
  ttlSeconds: z
    .int()
    .optional()
    .describe('The remaining lifetime in seconds. Absent if the value does not expire.'),
  expiresAt: z.string().meta({ format: 'date-time' }).optional().describe('As `Circlet-Expires`.'),
};

export const patchResultSchema = z
  .object({
    counter: z.int().optional().describe('The result of the first `increment`. Absent if there was none.'),
    ...expiry,
  })
  .meta({ id: 'PatchResult' });

export const atomicObjectSchema = z
  .object({
    key: z.string(),
    status: z.literal(200),
    etag: z.string(),
    revision: z
      .string()
      .regex(/^\d+$/)
      .describe('As `Circlet-Revision`. It is a string because it can exceed 2^53.'),
    contentType: z.string(),
    lastModified: z.string().meta({ format: 'date-time' }),
    meta: z.record(z.string(), z.string()),
    ...expiry,
    valueBase64: z.string(),
  })
  .meta({ id: 'AtomicObject' });

const atomicSummarySchema = atomicObjectSchema
  .omit({ valueBase64: true })
  .partial()
  .extend({ key: z.string(), status: z.int(), bytes: z.int().optional() })
  .describe('With `values=meta`. A key that cannot be read has only `key` and the status 503.');

export const atomicKeysSchema = z
  .object({
    ...keysSchema.shape,
    objects: z
      .array(z.union([atomicObjectSchema, atomicSummarySchema]))
      .optional()
      .describe('With `values`, in place of `keys`.'),
  })
  .meta({ id: 'AtomicKeys' });

export type PatchOperation = z.infer<typeof patchOperationSchema>;
export type Patch = z.infer<typeof patchSchema>;
export type PatchResult = z.infer<typeof patchResultSchema>;
export type AtomicObject = z.infer<typeof atomicObjectSchema>;

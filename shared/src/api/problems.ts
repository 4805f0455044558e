import * as z from 'zod';
import { PROBLEMS } from './codes.ts';
import { explanationSchema } from './explanation.ts';
import { lockHolderSchema } from './locks.ts';

/** The body of every error response. */
export const problemSchema = z
  .object({
    type: z.string().describe('`urn:circlet:problem:` followed by the code.'),
    title: z.string(),
    status: z.int(),
    code: z.string().meta({
      description: 'More codes may be added: handle an unknown one by its `status`.',
      examples: Object.keys(PROBLEMS),
    }),
    detail: z.string().describe('For people; its wording may change.'),
    traceId: z
      .string()
      .describe('The trace id of the `traceparent` header, or a new one if the request had none.'),
    traced: z
      .literal(true)
      .optional()
      .describe('The request has a trace. For a batch, see `Circlet-Traced`.'),
    reason: z.string().optional().describe('A more specific cause within the code.'),
    need: z.int().optional().describe('The number of replicas that were needed.'),
    got: z.int().optional().describe('The number of replicas that were available.'),
    from: z.enum(['any', 'owners']).optional().describe('Whether only owners of the key count.'),
    ownersDown: z
      .literal(true)
      .optional()
      .describe(
        'For a read without a strict quorum: the owners that did not reply are down, and not just late. If `got` is above 0, a read with `r=1` returns what the other replicas have.',
      ),
    outcome: z
      .enum(['none', 'unknown'])
      .optional()
      .describe(
        'For every write. `none`: the write can never appear. `unknown`: a replica may hold the write, and it may appear later.',
      ),
    etag: z.string().optional().describe('The current ETag, when a precondition failed.'),
    holder: lockHolderSchema.optional().describe('For `lock_held`, unless the lock is changing hands.'),
    operation: z
      .int()
      .optional()
      .describe('For a PATCH or a transaction: the index of the operation that was refused.'),
    ttlSeconds: z
      .int()
      .optional()
      .describe('For `out_of_range`: the remaining lifetime of the key, if it expires.'),
    expiresAt: z.string().meta({ format: 'date-time' }).optional().describe('As `Circlet-Expires`.'),
    explain: explanationSchema
      .optional()
      .describe(
        'For a request that failed for lack of replicas, if the client has the `admin` right on the bucket.',
      ),
  })
  .meta({ id: 'Problem', description: 'RFC 9457 problem details.' });

export type ProblemBody = z.infer<typeof problemSchema>;

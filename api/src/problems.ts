import * as z from 'zod';
import { PROBLEMS } from './codes.ts';
import { explanationSchema } from './explanation.ts';

/** The body of every error response. */
export const problemSchema = z
  .object({
    type: z.string().describe('`urn:circlet:problem:` and the code.'),
    title: z.string(),
    status: z.int(),
    code: z.string().meta({ enum: Object.keys(PROBLEMS) }),
    detail: z.string().describe('For people; its wording may change.'),
    traceId: z.string().describe('Of the `traceparent` that was sent, else of this answer alone.'),
    reason: z.string().optional().describe('A finer code.'),
    need: z.int().optional().describe('Replicas that were needed.'),
    got: z.int().optional().describe('Replicas that could be had.'),
    from: z.enum(['any', 'owners']).optional().describe('Whether only owners of the key count.'),
    outcome: z
      .enum(['none', 'unknown'])
      .optional()
      .describe(
        'Of a write. `none`: it can never appear. `unknown`: some replica may hold it, and it may appear later.',
      ),
    etag: z.string().optional().describe('The tag of what is there, when a precondition failed.'),
    explain: explanationSchema.optional().describe('Of a request that failed for want of replicas.'),
  })
  .meta({ id: 'Problem', description: 'RFC 9457 problem details.' });

export type ProblemBody = z.infer<typeof problemSchema>;

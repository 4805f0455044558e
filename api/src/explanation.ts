import * as z from 'zod';

/**
 * How an answer came about: `?explain=1` on a call of one object puts it into the header `Circlet-Explain`, and a request that fails for
 * want of replicas always has it in its problem. It names nodes and digests, never a key or a value.
 */
const callSchema = z.object({
  node: z.string(),
  asked: z
    .enum(['lead', 'merge', 'digest', 'state'])
    .describe('`lead` gives a write its place, `merge` copies it; `state` and `digest` read.'),
  hint: z.literal(true).optional().describe('The node keeps the write for an owner that could not take it.'),
  afterMs: z.number().describe('From the beginning of the read or write.'),
  tookMs: z.number().optional().describe('Absent: there was no answer before this one was given.'),
  outcome: z.string().optional().describe('What it answered, in a word, or why it did not.'),
  digest: z.string().optional().describe('Of what the node has of the key: equal for equal histories.'),
});

const operationSchema = z.object({
  does: z.enum(['read', 'write']),
  epoch: z.int().describe('Of the topology.'),
  vnode: z.int(),
  replicas: z.int().describe('N.'),
  need: z.int().describe('R or W.'),
  needOwners: z.int().describe('PR or PW.'),
  sloppy: z.boolean(),
  nodes: z
    .array(
      z.object({
        node: z.string(),
        role: z.enum(['owner', 'second', 'fallback']),
        skipped: z.enum(['missing', 'silent', 'not_ready', 'read_only']).optional(),
      }),
    )
    .describe('The preference list, as far as it mattered.'),
  calls: z.array(callSchema).describe('In the order in which they were made.'),
  callsOmitted: z.int().optional(),
  repairs: z.array(z.string()).describe('Owners that are sent what they lack.'),
});

export const explanationSchema = z
  .object({ traceId: z.string(), operations: z.array(operationSchema) })
  .meta({ id: 'Explanation', description: 'How an answer came about.' });

export type Explanation = z.infer<typeof explanationSchema>;
export type ExplainedOperation = z.infer<typeof operationSchema>;
export type ExplainedCall = z.infer<typeof callSchema>;

import * as z from 'zod';

/**
 * The replica calls behind a response. With `?explain=1`, an object request returns them in the
 * `Circlet-Explain` header. A request that fails for lack of replicas has them in its problem. They name
 * nodes and digests, never a key or a value.
 */
const callSchema = z.object({
  node: z.string(),
  asked: z
    .enum(['lead', 'merge', 'digest', 'state', 'propose', 'vote'])
    .describe(
      '`lead` assigns a version to a write and stores it, and `merge` replicates it. `state` reads the value, and `digest` only a hash. For an atomic key, `propose` asks the lead to apply an operation, and `vote` asks another owner to accept the result.',
    ),
  hint: z
    .literal(true)
    .optional()
    .describe('The node stores the write as a hint for an owner that could not take it.'),
  afterMs: z.number().describe('Milliseconds from the start of the read or write until this call.'),
  tookMs: z
    .number()
    .optional()
    .describe('Absent if the node had not replied when the coordinator responded.'),
  outcome: z.string().optional().describe('The reply of the node in one word, or why there was none.'),
  digest: z
    .string()
    .optional()
    .describe('A hash of the history that the node has for the key. Replicas that agree have equal digests.'),
});

const operationSchema = z.object({
  does: z.enum(['read', 'write']),
  step: z
    .object({ name: z.string(), attempt: z.int(), operation: z.int() })
    .optional()
    .describe(
      'In a transaction: `prepare`, `commit`, `abort`, `apply` or `drop`, or `joint` for all at once, with the indexes of its attempt and its operation.',
    ),
  epoch: z.int().describe('The epoch of the topology.'),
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
        otherZone: z.string().optional().describe('The zone of the node, if the coordinator is in another.'),
      }),
    )
    .describe('The relevant part of the preference list.'),
  calls: z.array(callSchema).describe('The calls to replicas, in the order in which they were sent.'),
  callsOmitted: z.int().optional(),
  repairs: z.array(z.string()).describe('Stale owners that receive a read repair.'),
});

const attemptSchema = z.object({
  attempt: z.int().describe('Counts from 0.'),
  afterMs: z.number().describe('Since the request arrived. It was waiting before and between its attempts.'),
  tookMs: z.number(),
  outcome: z
    .string()
    .describe('`committed`, `refused`, `failed`, `blocked`, or `aborted` by a request that it held up.'),
  blocked: z.array(z.int()).describe('The operations whose keys another request held.'),
});

export const explanationSchema = z
  .object({
    traceId: z.string(),
    operations: z.array(operationSchema),
    operationsOmitted: z.int().optional(),
    attempts: z.array(attemptSchema).optional().describe('The last attempts at a transaction.'),
  })
  .meta({ id: 'Explanation', description: 'The replica calls behind a response.' });

export type Explanation = z.infer<typeof explanationSchema>;
export type ExplainedOperation = z.infer<typeof operationSchema>;
export type ExplainedCall = z.infer<typeof callSchema>;

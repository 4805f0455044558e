import * as z from 'zod';

const requestsSchema = (during: string) =>
  z.array(
    z.object({
      operation: z.string().describe('As in the metric `circlet.request.duration`.'),
      outcome: z.enum(['ok', 'refused', 'failed']).describe('A status below 400, a 4xx or a 5xx.'),
      counts: z
        .array(z.int())
        .describe(`Requests ${during}, for each bucket and then for those above the last bound.`),
    }),
  );

const historySchema = z
  .object({
    from: z.iso.datetime().describe('15 minutes ago, or the start of the coordinator if that is later.'),
    until: z.iso.datetime().describe('The time of this response.'),
    intervalMs: z.int().describe('Intervals start at the multiples of this since 1970.'),
    intervals: z
      .array(z.object({ start: z.iso.datetime(), requests: requestsSchema('in this interval') }))
      .describe('The intervals that had requests. The one that contains `until` is still counting.'),
  })
  .describe('The recent requests for keys, by the wall clock. The operation `other` is left out.');

const failureSchema = z.object({
  code: z.string().describe('A problem code.'),
  status: z.int(),
  bucket: z
    .string()
    .optional()
    .describe('Absent without valid credentials, and beyond 20 buckets for one code.'),
  count: z.int().describe('Each operation of a batch counts.'),
  lastAt: z.iso.datetime(),
  traceIds: z.array(z.string()).describe('The latest three that have a trace.'),
});

const busyEntrySchema = z.object({
  kind: z.enum(['caller', 'bucket', 'key', 'atomic_key', 'lock']),
  name: z
    .string()
    .optional()
    .describe(
      'Absent for a key or lock in a bucket that the token may not read. The cookie in the key of a Django session is cut short.',
    ),
  bucket: z.string().optional().describe('The bucket of a key or lock.'),
  id: z.string().optional().describe('Stands for an absent name, and is the same on every coordinator.'),
  load: z
    .int()
    .describe(
      'An estimate, because a heavy load is sampled. Among many names, it can be too low by 2% of the total.',
    ),
  refused: z.int().describe('The part of `load` that got 429.'),
});

/** Without a name of its own, generators call it `TrafficLoad`, as they do the query parameter. */
export const loadSchema = z
  .object({
    total: z.int().describe('A get or put of a small value counts 1, also if it is refused.'),
    refused: z.int().describe('The part of `total` that got 429.'),
    busiest: z
      .array(busyEntrySchema)
      .describe(
        'Up to ten of each kind with 1% of the total or more, and the ten most refused callers and buckets. A key or lock also needs a load of 15.',
      ),
  })
  .meta({ id: 'Load' });

export type BusyEntry = z.infer<typeof busyEntrySchema>;
export type Load = z.infer<typeof loadSchema>;

/** The JSON of `/v1/cluster/traffic`. The difference between two responses gives rates and latencies. */
export const trafficSchema = z
  .object({
    instance: z
      .string()
      .describe('Identifies this run of this coordinator. Compare only responses with the same instance.'),
    clockMs: z.number().describe('The monotonic clock of the coordinator.'),
    boundsMs: z.array(z.number()).describe('The inclusive upper bounds of the latency buckets.'),
    requests: requestsSchema('since the start'),
    history: historySchema,
    failures: z
      .array(failureSchema)
      .optional()
      .describe('The failed requests for buckets in the last 15 minutes, newest first.'),
    load: loadSchema.optional().describe('The load of the last 50 to 60 seconds, with `load=1`.'),
  })
  .meta({ id: 'Traffic' });

export type Traffic = z.infer<typeof trafficSchema>;

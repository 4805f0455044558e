import * as z from 'zod';

/** The JSON of `/v1/cluster/traffic`. The difference between two responses gives rates and latencies. */
export const trafficSchema = z
  .object({
    instance: z
      .string()
      .describe('Identifies this run of this coordinator. Compare only responses with the same instance.'),
    clockMs: z.number().describe('The monotonic clock of the coordinator.'),
    boundsMs: z.array(z.number()).describe('The inclusive upper bounds of the latency buckets.'),
    requests: z.array(
      z.object({
        operation: z.string().describe('As in the metric `circlet.request.duration`.'),
        outcome: z.enum(['ok', 'refused', 'failed']).describe('A status below 400, a 4xx or a 5xx.'),
        counts: z
          .array(z.int())
          .describe('Requests since the start, for each bucket and then for those above the last bound.'),
      }),
    ),
  })
  .meta({ id: 'Traffic' });

export type Traffic = z.infer<typeof trafficSchema>;

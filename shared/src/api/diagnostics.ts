import * as z from 'zod';

/** The JSON of `/v1/cluster/events`. */
export const eventsSchema = z
  .object({
    events: z
      .array(
        z.object({
          at: z.iso.datetime(),
          kind: z
            .string()
            .describe('For example `node_down`, `moved` or `alarm`. A later release may add kinds.'),
          process: z.string().optional().describe('The node or coordinator that the event is about.'),
          text: z.string().describe('For people. The wording may change.'),
        }),
      )
      .describe('Newest first.'),
  })
  .meta({ id: 'Events' });

/** The JSON of `/v1/cluster/processes`. */
export const processesSchema = z
  .object({
    processes: z
      .array(z.looseObject({ name: z.string(), role: z.enum(['coordinator', 'storage']) }))
      .describe(
        'This coordinator and the nodes that answered. Their other fields are for bug reports, and may change.',
      ),
    missing: z.array(z.object({ name: z.string(), reason: z.string() })),
  })
  .meta({ id: 'Processes' });

export type EventList = z.infer<typeof eventsSchema>;
export type ProcessList = z.infer<typeof processesSchema>;

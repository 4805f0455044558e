import * as z from 'zod';
import { atomicObjectSchema } from './atomic.ts';
import { resultSchema } from './objects.ts';
import { type ProblemBody, problemSchema } from './problems.ts';

/** The `data` of the server-sent events of `/v1/watch`. Clients ignore unknown events and fields. */
export const watchResetSchema = z
  .object({
    reason: z.string().describe('Such as `start`, `reaped`, `topology` or `disk`. More may be added.'),
  })
  .meta({ id: 'WatchReset', description: 'All live keys follow, and then `synced`.' });

export const watchChangeSchema = z
  .object({
    key: z.string(),
    status: z.literal([200, 300, 404]),
    ...resultSchema.omit({
      status: true,
      problem: true,
      final: true,
      superseded: true,
      existed: true,
      reconcile: true,
    }).shape,
    revision: atomicObjectSchema.shape.revision
      .optional()
      .describe('For an atomic key, as `Circlet-Revision`. A 404 has it if the delete is still stored.'),
  })
  .meta({ id: 'WatchChange', description: 'The state of a key, as a get in a batch returns it.' });

export const watchCursorSchema = z
  .object({
    current: z
      .boolean()
      .describe('Whether the coordinator is in touch with enough owners, and lags by a few seconds at most.'),
    elapsedMs: z.int().optional().describe('How long the stream had been open when `current` was judged.'),
    time: z.string().meta({ format: 'date-time' }).optional().describe("The cluster's time at that moment."),
  })
  .meta({ id: 'WatchCursor', description: 'Carries the `id` to resume from, except during a reset.' });

export const watchUnreadableSchema = z
  .object({ key: z.string(), problem: problemSchema })
  .meta({ id: 'WatchUnreadable', description: 'The stored value of a key is corrupt. The stream goes on.' });

export type WatchReset = z.infer<typeof watchResetSchema>;
export type WatchChange = z.infer<typeof watchChangeSchema>;
export type WatchCursor = z.infer<typeof watchCursorSchema>;

/** The data of each event, by the event's name. */
export interface WatchEventData {
  reset: WatchReset;
  change: WatchChange;
  unreadable: z.infer<typeof watchUnreadableSchema>;
  synced: Record<string, never>;
  cursor: WatchCursor;
  error: ProblemBody;
}

import { NODE_NAME } from '../causality/dot.ts';
import * as z from 'zod';
import { liveness } from './cluster.ts';

/** The JSON of `/v1/hints` on the admin listener. */
const name = z.string().regex(NODE_NAME);

export const pairSchema = z.strictObject({ holder: name, target: name });

export const hintsSchema = z.object({
  hints: z.array(
    z.object({
      holder: z.string(),
      /** If the holder is down, this entry is from its last report. */
      holderStatus: liveness,
      target: z.string(),
      keys: z.int(),
      bytes: z.int(),
      oldestAgeMs: z.int(),
      lastError: z
        .object({
          code: z.enum(['away', 'silent', 'full', 'unmerged', 'holder_full']),
          agoMs: z.int(),
        })
        .nullable(),
    }),
  ),
  /** The number of newer entries that did not fit. */
  omitted: z.int(),
  /** Members whose hints this coordinator does not know. */
  unheard: z.array(z.string()),
});

export const discardSchema = z.object({
  status: z.enum(['shown', 'losing', 'lost']),
  look: z.int(),
  keys: z.int(),
  bytes: z.int(),
  /** Present in a preview. */
  oldestAgeMs: z.int().optional(),
});

export type HintPair = z.infer<typeof pairSchema>;
export type HintList = z.infer<typeof hintsSchema>;
export type HintDiscardStatus = z.infer<typeof discardSchema>;

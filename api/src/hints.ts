import { NODE_NAME } from '@circlet/shared/causality/dot.ts';
import * as z from 'zod';
import { liveness } from './cluster.ts';

/** The JSON of `/v1/hints` of the admin listener. */
const name = z.string().regex(NODE_NAME);

export const pairSchema = z.strictObject({ holder: name, target: name });

export const hintsSchema = z.object({
  hints: z.array(
    z.object({
      holder: z.string(),
      /** A holder that is down said this before it was. */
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
  /** Younger ones that did not fit. */
  omitted: z.int(),
  /** Members of which this coordinator does not know what they hold. */
  unheard: z.array(z.string()),
});

export const lossSchema = z.object({
  status: z.enum(['shown', 'losing', 'lost']),
  look: z.int(),
  keys: z.int(),
  bytes: z.int(),
  /** Of what was shown. */
  oldestAgeMs: z.int().optional(),
});

export type HintPair = z.infer<typeof pairSchema>;
export type HintList = z.infer<typeof hintsSchema>;
export type HintLoss = z.infer<typeof lossSchema>;

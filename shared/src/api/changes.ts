import { NODE_NAME } from '../causality/dot.ts';
import { CHANGED_MAX } from '../protocol/operator-node/change-request.ts';
import { REPLICAS_MAX } from '../protocol/limits.ts';
import { WEIGHT_MAX } from '../ring/topology.ts';
import * as z from 'zod';
import { liveness, replicasChangeSchema } from './cluster.ts';

/** The JSON of `/v1/changes` on the admin listener. */
const name = z.string().regex(NODE_NAME);
const names = z
  .array(name)
  .min(1)
  .max(CHANGED_MAX)
  .refine((list) => new Set(list).size === list.length);

export const changeSchema = z.discriminatedUnion('verb', [
  z.strictObject({ verb: z.literal(['join', 'leave']), names }),
  z.strictObject({
    verb: z.literal('replace'),
    names: names.length(2),
    /** Accepts the loss of writes that only the members in the plan's `givenUp` have. */
    loseData: z.literal(true).optional(),
  }),
  z.strictObject({ verb: z.literal('remove'), names, loseData: z.literal(true).optional() }),
  z.strictObject({
    verb: z.literal('weight'),
    names: names.length(1),
    weight: z.int().min(1).max(WEIGHT_MAX),
  }),
  z.strictObject({ verb: z.literal('replicas'), replicas: z.int().min(1).max(REPLICAS_MAX) }),
  z.strictObject({ verb: z.literal('cancel') }),
]);

const transferSchema = z.object({
  /** Null for a new or rebuilt copy, which any owner can supply. */
  from: z.string().nullable(),
  to: z.string(),
  vnodes: z.int(),
  /** An estimate. Null if no source has reported its size. */
  bytes: z.int().nullable(),
});

/** Estimates of the size of a member's data. Null if a member has not reported its size. */
const diskSchema = z.object({
  node: z.string(),
  bytes: z.int().nullable(),
  /** The most that it holds during the change. */
  peakBytes: z.int().nullable(),
  afterBytes: z.int().nullable(),
  /** The free space on its volume now. Absent if it keeps its data in memory. */
  freeBytes: z.int().optional(),
});

export const planSchema = z.object({
  status: z.literal('planned'),
  digest: z.string(),
  epoch: z.int(),
  transfers: z.array(transferSchema),
  /**
   * The dead members that may have the only copy of a write, with their hints. Counts are null if unknown. If a
   * member has no hints, a warning gives the reason.
   */
  givenUp: z.array(z.object({ node: z.string(), keys: z.int().nullable(), bytes: z.int().nullable() })),
  /** Members that are not alive. The change cannot finish without them. */
  waitsFor: z.array(z.string()),
  /** What an operator may not expect of the result, in sentences. Absent if there is nothing. */
  warnings: z.array(z.string()).optional(),
  /** Present only for a change of N. */
  replicasChange: replicasChangeSchema.optional(),
  /** Present for a change of N, and for a removal. */
  disk: z.array(diskSchema).optional(),
});

export const progressSchema = z.object({
  status: z.enum(['proposed', 'chosen']),
  digest: z.string(),
  epoch: z.int().optional(),
});

export const moveSchema = z
  .object({
    epoch: z.int(),
    phase: z.enum(['filling', 'switching', 'refilling']).nullable(),
    replicasChange: replicasChangeSchema.optional(),
    /** Members that are not alive. No change can finish without them. */
    waitsFor: z.array(z.string()),
    /** Members that must receive rows or hints, and have a full disk. The change waits until they have room. */
    full: z.array(z.string()),
    /** Whom the change waits for and what to do about it, in sentences. Absent if nothing holds it up. */
    advice: z.array(z.string()).optional(),
    transfers: z.array(transferSchema),
    /** How many of the vnodes in `transfers` wait for a later wave. */
    later: z.int(),
    nodes: z.array(
      z.object({
        name: z.string(),
        status: liveness,
        left: z.int().nullable(),
        of: z.int().nullable(),
        bytes: z.int().nullable(),
      }),
    ),
  })
  .meta({ id: 'Change' });

export type DiskStats = z.infer<typeof diskSchema>;
export type TransferStats = z.infer<typeof transferSchema>;

export type ChangeRequest = z.infer<typeof changeSchema>;
export type ChangePlan = z.infer<typeof planSchema>;
export type ChangeProgress = z.infer<typeof progressSchema>;
export type ChangeStatus = z.infer<typeof moveSchema>;

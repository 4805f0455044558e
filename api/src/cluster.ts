import * as z from 'zod';
import { OUTAGE_REASONS } from './codes.ts';

/** The JSON of `/v1/cluster` and below. Figures that a coordinator does not have are null, not zero. */
export const liveness = z.enum(['alive', 'suspect', 'down']);

export const clusterSchema = z
  .object({
    clusterId: z.string(),
    epoch: z.int(),
    partitions: z.int(),
    replicas: z.int(),
    limits: z.object({ valueBytes: z.int(), keyBytes: z.int(), bucketBytes: z.int() }),
    nodes: z
      .object({ up: z.int(), down: z.int(), joining: z.int(), leaving: z.int() })
      .describe(
        'Counts. `up` are the members that are alive and `down` all others; `joining` and `leaving` are among them.',
      ),
    reaping: z.object({
      lastAt: z.iso
        .datetime()
        .nullable()
        .describe('When the last reap round that took something away ended.'),
      waitsFor: z
        .enum(['nothing', 'change'])
        .describe('`change`: none begins while members or their weights are being changed.'),
    }),
    outage: z
      .object({ reason: z.enum(OUTAGE_REASONS), detail: z.string() })
      .optional()
      .describe(
        'What fails every write with the default quorum through this coordinator. Absent when nothing does.',
      ),
    version: z.string().describe('Of the coordinator that answers.'),
  })
  .meta({ id: 'Cluster' });

export const nodesSchema = z
  .object({
    nodes: z.array(
      z.object({
        name: z.string(),
        id: z.string().describe('Of its disk: a node that lost its disk has another.'),
        zone: z.string(),
        state: z.enum(['active', 'joining', 'leaving', 'refilling']),
        status: liveness,
        ready: z
          .boolean()
          .nullable()
          .describe(
            'False when it answers and can serve nothing: it has just started, or has a disk that the topology does not name. It is `suspect` then.',
          ),
        diskFull: z
          .literal(true)
          .optional()
          .describe('Present while its disk is full: it serves reads only.'),
        weight: z.int().describe('How much it is to have beside the others.'),
        vnodes: z.int(),
        keys: z.int().nullable(),
        bytes: z.int().nullable(),
        hints: z.object({
          held: z.int().nullable().describe('Keys that it keeps for others.'),
          owed: z.int().nullable().describe('Keys that others keep for it, as far as they are known.'),
          oldestAgeMs: z.int().nullable(),
        }),
        reaping: z.object({
          rows: z.int().nullable().describe('Those of which reap rounds have something to take away.'),
          waitsFor: z
            .enum(['nothing', 'start', 'hints', 'space', 'clock'])
            .nullable()
            .describe('What keeps it from taking part in the next round, which takes all nodes.'),
        }),
        version: z.string().nullable(),
      }),
    ),
  })
  .meta({ id: 'Nodes' });

export const ringSchema = z
  .object({
    epoch: z.int(),
    vnodes: z.array(
      z.object({
        id: z.int(),
        start: z.string(),
        owners: z.array(z.string()),
        pending: z.array(z.string()).describe('Owners to be, while they fetch what they lack.'),
      }),
    ),
  })
  .meta({ id: 'Ring' });

export const locationSchema = z
  .object({
    vnode: z.int(),
    position: z.string(),
    preferenceList: z.array(
      z.object({ node: z.string(), role: z.enum(['primary', 'pending', 'fallback']), status: liveness }),
    ),
  })
  .meta({ id: 'Location' });

export type Liveness = z.infer<typeof liveness>;
export type ClusterSummary = z.infer<typeof clusterSchema>;
export type NodeList = z.infer<typeof nodesSchema>;
export type RingLayout = z.infer<typeof ringSchema>;
export type KeyLocation = z.infer<typeof locationSchema>;

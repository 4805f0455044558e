import * as z from 'zod';
import { OUTAGE_REASONS } from './codes.ts';

export const replicasChangeSchema = z
  .object({ from: z.int(), to: z.int() })
  .describe('The old and the new N, while it changes. A write then needs its quorum under both.');

/**
 * The JSON of `/v1/cluster` and the routes below it. A value that the coordinator does not know is null, not
 * zero.
 */
export const liveness = z.enum(['alive', 'suspect', 'down']);

const obstacleSchema = z.enum(['down', 'not_ready', 'disk_full', 'refilling']);

const unavailableSchema = z.object({
  write: z.number().describe('Ordinary keys that cannot be written, even to fallbacks.'),
  read: z
    .number()
    .describe('Keys of which no owner can be read. A fallback or a refilling owner may still have a value.'),
  quorumRead: z
    .number()
    .describe(
      'Keys of which no majority of the owners can be read. A read may be stale, and fails if the key is absent or atomic.',
    ),
  atomic: z.number().describe('Atomic keys and locks that cannot be changed.'),
  vnodes: z.array(z.int()).describe('The vnodes that count towards any of the shares.'),
});

export const clusterSchema = z
  .object({
    clusterId: z.string(),
    epoch: z.int(),
    partitions: z.int(),
    replicas: z.int(),
    replicasChange: replicasChangeSchema.optional(),
    limits: z.object({ valueBytes: z.int(), keyBytes: z.int(), bucketBytes: z.int() }),
    nodes: z
      .object({ up: z.int(), down: z.int(), joining: z.int(), leaving: z.int() })
      .describe(
        'Member counts. `up` counts the members that are alive and `down` all others; both include `joining` and `leaving` members.',
      ),
    reaping: z.object({
      lastAt: z.iso.datetime().nullable().describe('When the last reap round that removed data ended.'),
      waitsFor: z
        .enum(['nothing', 'change'])
        .describe('`change`: no reap round starts while members, their weights or N are changing.'),
    }),
    backups: z
      .object({
        lastCompleteAt: z.iso.datetime().nullable().describe('When the last complete cluster backup began.'),
        lastDegradedAt: z.iso
          .datetime()
          .nullable()
          .describe('When the last degraded backup began, if that is newer.'),
        lastTornAt: z.iso.datetime().optional().describe('When the newest backup began, if it is torn.'),
        overdue: z
          .boolean()
          .describe(
            'The last complete backup is older than 1.5 times the backup interval, or there is none after that time or after an attempt.',
          ),
      })
      .optional()
      .describe('Absent if no node has a backup location, or none has looked at it yet.'),
    noBackupLocation: z
      .literal(true)
      .optional()
      .describe('Present if no node has a backup location, as far as the nodes have reported.'),
    unavailable: unavailableSchema
      .optional()
      .describe(
        'The shares of keys, from 0 to 1, for which requests with the default quorums fail through this coordinator. Absent if all are 0.',
      ),
    outage: z
      .object({ reason: z.enum(OUTAGE_REASONS), detail: z.string() })
      .optional()
      .describe(
        'Why every write with the default quorum fails through this coordinator. Absent if there is no such outage.',
      ),
    alarms: z
      .array(
        z.object({
          name: z.string().describe('For example `drain_refused`. A later release may add names.'),
          text: z.string().describe('For people. The wording may change.'),
          processes: z.array(z.string()).describe('The nodes or coordinators that have raised it.'),
        }),
      )
      .optional()
      .describe('The alarms whose cause lasts. Absent if there are none, or without `admin` on `*`.'),
    expiring: z
      .array(
        z.object({
          kind: z.enum(['token', 'certificate', 'ca']),
          name: z.string(),
          expiresAt: z.iso.datetime(),
        }),
      )
      .optional()
      .describe(
        'Tokens with less than 14 days left, and certificates and CAs with less than 30. Absent if there are none, or without `admin` on `*`.',
      ),
    busSplit: z
      .object({ servers: z.int(), nodes: z.int() })
      .optional()
      .describe(
        "How many NATS servers are up but cut off from this coordinator's, and how many nodes answer only through those. Absent if the coordinator has found no such server.",
      ),
    busRecovering: z
      .literal(true)
      .optional()
      .describe(
        'Present for a minute after this coordinator has reached NATS again, while it cannot reach every node. Absent without `admin` on `*`.',
      ),
    platform: z
      .enum(['kubernetes', 'dev'])
      .optional()
      .describe('Present if this coordinator runs on Kubernetes, or in `circlet dev`.'),
    zones: z
      .object({ coordinator: z.string().nullable(), nats: z.string().nullable() })
      .optional()
      .describe('The zones of this coordinator and of its NATS server. Absent if all nodes are in one zone.'),
    version: z.string().describe('The Circlet version of this coordinator.'),
  })
  .meta({ id: 'Cluster' });

export const nodesSchema = z
  .object({
    nodes: z.array(
      z.object({
        name: z.string(),
        id: z.string().describe('The id of the disk of the node. It changes when the disk is replaced.'),
        zone: z.string(),
        state: z.enum(['active', 'joining', 'leaving', 'refilling']),
        status: liveness,
        ready: z
          .boolean()
          .nullable()
          .describe(
            'False if the node responds but cannot serve requests: it has just started, or its disk is not the one in the topology. Its status is then `suspect`.',
          ),
        removed: z
          .literal(true)
          .optional()
          .describe('An operator has removed the dead node, and others are taking over its vnodes.'),
        missedEpochs: z.int().optional().describe('How many epochs have begun since `downSince`.'),
        downSince: z.iso
          .datetime()
          .optional()
          .describe(
            "When the node last acknowledged a heartbeat, by the node's clock. Present while this coordinator cannot reach the node, unless it has never reached it.",
          ),
        diskFull: z
          .literal(true)
          .optional()
          .describe('Present while the disk is full. The node then takes no new values.'),
        readOnly: z
          .literal(true)
          .optional()
          .describe(
            'Present with `diskFull` while the node cannot even delete or vote, because its reserve or its files are gone.',
          ),
        obstacle: obstacleSchema
          .optional()
          .describe('Present while keys are unavailable because of this node.'),
        freeBytes: z
          .int()
          .optional()
          .describe(
            "The free space on the node's volume, less what RocksDB keeps for compactions. Absent for the memory engine.",
          ),
        engine: z
          .string()
          .optional()
          .describe(
            "The engine of the node's store, such as `sqlite`, `rocksdb` or `memory`. Absent for a few seconds after the node or the coordinator starts.",
          ),
        majorityLost: z
          .object({ at: z.iso.datetime().nullable(), vnodes: z.int(), nodes: z.array(z.string()) })
          .optional()
          .describe(
            'The last time that this node found a majority of the replicas of some vnodes to have lost data, with the nodes that lost it. Atomic keys of those vnodes may have gone back to earlier values.',
          ),
        slow: z
          .object({ replyMs: z.int(), othersMs: z.int() })
          .optional()
          .describe(
            'Present while this coordinator finds the node far slower than others: the longest recent wait for its reply, and the time within which those others nearly always reply.',
          ),
        backlog: z
          .int()
          .optional()
          .describe(
            'Present while the node is behind after an absence: the hints and rows that the other nodes have yet to send it. Each other owner sends its own copy of a row.',
          ),
        stalledBacklog: z
          .int()
          .optional()
          .describe(
            'Like `backlog`, but from the nodes whose part has not shrunk for a minute. The whole backlog is the sum of both.',
          ),
        natsZone: z
          .string()
          .optional()
          .describe("The zone of the node's NATS server, if that is known and not the node's own."),
        weight: z
          .int()
          .describe('The share of the data that the node should own, relative to the other nodes.'),
        vnodes: z.int(),
        jobs: z
          .array(
            z.object({
              name: z
                .string()
                .describe('For example `transfer`, `scrub` or `backup`. A later release may add names.'),
              percent: z.number(),
              leftMs: z
                .int()
                .nullable()
                .describe(
                  'The time left at the recent pace. Null if the job has not advanced lately, and for a transfer while a member is down.',
                ),
            }),
          )
          .optional()
          .describe('Background work in progress. Absent if there is none, or the node is down.'),
        liveKeys: z
          .int()
          .nullable()
          .describe('Keys with a value of which this node has a replica. Null while the node counts them.'),
        keys: z
          .int()
          .nullable()
          .describe('Stored rows, including those of deleted and expired keys that await reaping.'),
        bytes: z.int().nullable(),
        hints: z.object({
          held: z.int().nullable().describe('Keys that this node holds as hints for other nodes.'),
          owed: z
            .int()
            .nullable()
            .describe('Keys that other nodes hold as hints for this node, as far as they have reported.'),
          oldestAgeMs: z.int().nullable(),
        }),
        intents: z
          .object({ keys: z.int(), oldestAgeMs: z.int() })
          .optional()
          .describe(
            'Keys on this node that have the intent of an unfinished transaction. Absent if the node is down.',
          ),
        reaping: z.object({
          rows: z
            .int()
            .nullable()
            .describe('Rows with deleted or replaced data that a reap round will remove.'),
          waitsFor: z
            .enum(['nothing', 'start', 'hints', 'space', 'clock'])
            .nullable()
            .describe('What keeps this node from joining the next reap round, which needs every node.'),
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
        pending: z
          .array(z.string())
          .describe('Future owners that are still fetching the data of this vnode.'),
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

export type Obstacle = z.infer<typeof obstacleSchema>;
export type Unavailable = z.infer<typeof unavailableSchema>;
export type Liveness = z.infer<typeof liveness>;
export type ClusterSummary = z.infer<typeof clusterSchema>;
export type Platform = ClusterSummary['platform'];
export type NodeList = z.infer<typeof nodesSchema>;
export type RingLayout = z.infer<typeof ringSchema>;
export type KeyLocation = z.infer<typeof locationSchema>;

import { must } from '../assert.ts';
import type { Infer, Schema } from '../codec/schema.ts';
import { allowance, oversize } from './coordinator-node/allowance.ts';
import {
  pushGrant,
  pushRequest,
  rowsRequest,
  rowsResponse,
  treeNodes,
  treeRoots,
  treeRows,
} from './node-node/anti-entropy.ts';
import {
  epochAccept,
  epochAccepted,
  epochChosen,
  epochPrepare,
  epochPromise,
  epochRefused,
} from './node-node/paxos.ts';
import { propose, proposeReply, proposeTtl, vote, voteReply } from './coordinator-node/atomic.ts';
import {
  backupListRequest,
  backupListResponse,
  backupRequest,
  clusterBackups,
  lastBackups,
} from './operator-node/backup.ts';
import { backupHold, allHolds } from './node-node/backup-hold.ts';
import { candidate, moved, draining } from './node-node/change.ts';
import {
  changeRequest,
  changeResponse,
  releaseRequest,
  releaseResponse,
  removalSupport,
  removeRequest,
  replicasRequest,
} from './operator-node/change-request.ts';
import { changed, changes } from './coordinator-node/changes.ts';
import { foundingRequest, foundingResponse, topologyRequest, topologyResponse } from './node-node/cluster.ts';
import {
  sweepAck,
  sweepAtomic,
  sweepCheck,
  sweepFree,
  sweepPoll,
  sweepPollAck,
  sweepQuery,
} from './node-node/expiry.ts';
import { runningJobs } from './operator-node/jobs.ts';
import { eventsRequest, eventsResponse, reportRequest, reportResponse } from './operator-node/diagnostics.ts';
import { diskMark, diskMarkAck } from './node-node/disk-mark.ts';
import {
  heartbeat,
  heartbeatAck,
  rerouted,
  bucketsChanged,
  farServer,
  hintedVnodes,
} from './coordinator-node/heartbeat.ts';
import { hintAck, hintOffer, hintPage, hintPull, hintRefused } from './node-node/hint.ts';
import { browse, list, listReply } from './coordinator-node/listing.ts';
import { discardRequest, discardResponse } from './operator-node/hint-discard.ts';
import { majorityLost, walTruncated } from './node-node/majority-loss.ts';
import { swim } from './node-node/swim.ts';
import { reapBusy, reapRequest, reapReady, reapReport } from './node-node/reaping.ts';
import { refillLeaves, refillRequest, refillResponse, replace } from './node-node/refill.ts';
import {
  readReply,
  lead,
  leadReply,
  merge,
  mergeReply,
  read,
  refused,
  sequencePassed,
  siblingLeft,
} from './coordinator-node/replica.ts';
import { traced } from './traced.ts';
import { liveKeys, usageRequest, usageResponse } from './operator-node/usage.ts';

/**
 * Every message, with its tag on the wire. Append only: a retired tag stays reserved. A receiver skips
 * unknown tags, so that two releases can share a cluster during an upgrade.
 */
const schemas = {
  lead: [1, lead],
  leadReply: [2, leadReply],
  merge: [3, merge],
  mergeReply: [4, mergeReply],
  read: [5, read],
  readReply: [6, readReply],
  refused: [7, refused],
  heartbeat: [8, heartbeat],
  heartbeatAck: [9, heartbeatAck],
  swim: [10, swim],
  hintOffer: [11, hintOffer],
  hintPull: [12, hintPull],
  hintPage: [13, hintPage],
  hintAck: [14, hintAck],
  topologyRequest: [15, topologyRequest],
  topologyResponse: [16, topologyResponse],
  foundingRequest: [17, foundingRequest],
  foundingResponse: [18, foundingResponse],
  treeRoots: [19, treeRoots],
  treeNodes: [20, treeNodes],
  treeRows: [21, treeRows],
  rowsRequest: [22, rowsRequest],
  rowsResponse: [23, rowsResponse],
  epochPrepare: [24, epochPrepare],
  epochPromise: [25, epochPromise],
  epochAccept: [26, epochAccept],
  epochAccepted: [27, epochAccepted],
  epochRefused: [28, epochRefused],
  epochChosen: [29, epochChosen],
  replace: [30, replace],
  refillRequest: [31, refillRequest],
  refillResponse: [32, refillResponse],
  candidate: [33, candidate],
  changeRequest: [34, changeRequest],
  changeResponse: [35, changeResponse],
  moved: [36, moved],
  hintRefused: [37, hintRefused],
  discardRequest: [38, discardRequest],
  discardResponse: [39, discardResponse],
  backupRequest: [40, backupRequest],
  reapRequest: [41, reapRequest],
  reapReady: [42, reapReady],
  reapReport: [43, reapReport],
  list: [44, list],
  listReply: [45, listReply],
  traced: [46, traced],
  volunteer: [47, candidate],
  sequencePassed: [48, sequencePassed],
  reapBusy: [49, reapBusy],
  allowance: [52, allowance],
  oversize: [53, oversize],
  rerouted: [54, rerouted],
  propose: [55, propose],
  proposeReply: [56, proposeReply],
  vote: [57, vote],
  voteReply: [58, voteReply],
  walTruncated: [70, walTruncated],
  majorityLost: [71, majorityLost],
  backupHold: [72, backupHold],
  backupListRequest: [73, backupListRequest],
  backupListResponse: [74, backupListResponse],
  pushRequest: [80, pushRequest],
  pushGrant: [81, pushGrant],
  refillLeaves: [82, refillLeaves],
  proposeTtl: [83, proposeTtl],
  browse: [86, browse],
  usageRequest: [88, usageRequest],
  usageResponse: [89, usageResponse],
  liveKeys: [90, liveKeys],
  changes: [91, changes],
  changed: [92, changed],
  replicasRequest: [93, replicasRequest],
  releaseRequest: [94, releaseRequest],
  releaseResponse: [95, releaseResponse],
  diskMark: [96, diskMark],
  diskMarkAck: [97, diskMarkAck],
  clusterBackups: [98, clusterBackups],
  lastBackups: [99, lastBackups],
  allHolds: [100, allHolds],
  sweepPoll: [101, sweepPoll],
  sweepPollAck: [102, sweepPollAck],
  sweepCheck: [103, sweepCheck],
  sweepAck: [104, sweepAck],
  sweepFree: [105, sweepFree],
  sweepAtomic: [106, sweepAtomic],
  runningJobs: [107, runningJobs],
  bucketsChanged: [108, bucketsChanged],
  siblingLeft: [115, siblingLeft],
  eventsRequest: [120, eventsRequest],
  eventsResponse: [121, eventsResponse],
  reportRequest: [122, reportRequest],
  reportResponse: [123, reportResponse],
  removeRequest: [124, removeRequest],
  removalSupport: [125, removalSupport],
  draining: [126, draining],
  hintedVnodes: [127, hintedVnodes],
  farServer: [128, farServer],
  sweepQuery: [129, sweepQuery],
} as const satisfies Record<string, readonly [number, Schema<unknown>]>;

type Schemas = typeof schemas;
export type MessageKind = keyof Schemas;
export type MessageOf<K extends MessageKind> = { readonly kind: K } & Infer<Schemas[K][1]>;
export type Message = { [K in MessageKind]: MessageOf<K> }[MessageKind];

/** The requests that a coordinator waits on. Each gets its own kind of reply, or `refused`. */
const REPLICA_REQUESTS = [
  'lead',
  'merge',
  'read',
  'list',
  'browse',
  'propose',
  'proposeTtl',
  'vote',
] as const;
export type ReplicaRequest = Extract<Message, { readonly kind: (typeof REPLICA_REQUESTS)[number] }>;

export function isReplicaRequest(message: Message): message is ReplicaRequest {
  return (REPLICA_REQUESTS as readonly string[]).includes(message.kind);
}

export interface MessageSchema {
  readonly kind: MessageKind;
  readonly tag: number;
  readonly schema: Schema<unknown>;
}

const byKind = new Map<MessageKind, MessageSchema>();
const byTag = Array.from<MessageSchema | undefined>({ length: 256 });
for (const [kind, [tag, schema]] of Object.entries(schemas)) {
  const entry = { kind: kind as MessageKind, tag, schema };
  byKind.set(entry.kind, entry);
  byTag[tag] = entry;
}

export function schemaOf(kind: MessageKind): MessageSchema {
  return must(byKind.get(kind), 'every message has a schema');
}

export function schemaByTag(tag: number): MessageSchema | undefined {
  return byTag[tag];
}

/** Returns all layouts in tag order, for the version test to hash. */
export function wireLayout(): string {
  return Object.entries(schemas)
    .map(([kind, [tag, schema]]) => `${tag} ${kind} ${schema.layout}`)
    .join('\n');
}

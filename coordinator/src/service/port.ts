import type { Platform } from '@circlet/shared/api/cluster.ts';
import type { BusFault, BusSplit } from '@circlet/shared/host/ports.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import type { JobReport } from '@circlet/shared/protocol/operator-node/jobs.ts';
import type { LastBackups } from '@circlet/shared/protocol/operator-node/backup.ts';
import type { MajorityLoss } from '@circlet/shared/protocol/node-node/majority-loss.ts';
import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import type { Ring, TopologyDigest } from '@circlet/shared/ring/topology.ts';
import type { EventLog } from '@circlet/shared/diagnostics/event-log.ts';
import type {
  TopologyChange,
  TopologyChangeResponse,
  NoResponse,
  HintDiscardResponse,
  BackupsResponse,
  HintDiscardRequest,
  Inquiry,
  InquiryResponse,
  ReleaseResponse,
  UsageRequest,
  UsageResponse,
} from '../core/admin/operator-requests.ts';
import type { AtomicRequest, AtomicResponse } from '../core/atomic/contract.ts';
import type { ClientConnection } from '../core/request/origin.ts';
import type { ClientRequest } from '../core/request/contract.ts';
import type { ClientResponse } from '../core/responses.ts';
import type { Offset } from '../core/cluster/clock-offset.ts';
import type { ListResponse, ListRequest } from '../core/list/page.ts';
import type { LockRequest, LockResponse } from '../core/locks/contract.ts';
import type {
  SnapshotRequest,
  SnapshotResponse,
  TransactionRequest,
  TransactionResponse,
} from '../core/transactions/contract.ts';
import type { WatchBatch, WatchRequest } from '../core/watch/contract.ts';

/**
 * The interface between the API and the coordinator's state machine. The pod implements it over the machine,
 * and tests implement it in memory. It has no HTTP types, so the meaning of a request is decided in one
 * place.
 */
export interface CoordinatorPort {
  /** Runs a read or write. Resolves within the request's timeout; a rejection is a bug. */
  submit(request: Submission, client?: Client): Promise<ClientResponse>;
  /** Runs an operation on an atomic key. Resolves within the request's timeout; a rejection is a bug. */
  atomic(request: Omit<AtomicRequest, 'id'>, client?: Client): Promise<AtomicResponse>;
  /** Acquires, renews or releases a lock. */
  lock(request: Omit<LockRequest, 'id'>, client?: Client): LockCall;
  /** Like `atomic`, for several keys. */
  transaction(request: Omit<TransactionRequest, 'id'>, client?: Client): Promise<TransactionResponse>;
  snapshot(request: Omit<SnapshotRequest, 'id'>, client?: Client): Promise<SnapshotResponse>;
  /** Lists keys in byte order. Always resolves. */
  list(request: Omit<ListRequest, 'id'>, client?: Client): Promise<ListResponse | NoResponse>;
  /** Fetches a page of one node's counts by bucket. Always resolves. */
  usage(request: Omit<UsageRequest, 'id'>): Promise<UsageResponse>;
  /** Opens a stream of the changes to a key or prefix. The caller must close it. */
  watch(request: Omit<WatchRequest, 'stream'>): Watch;
  readonly cluster: ClusterView;
}

/** Who waits for a response. Admission is fair between callers, and a request gives up its wait once its client has gone. */
export interface Client extends ClientConnection {
  /** The name of its token. */
  readonly caller: string | undefined;
}

export interface LockCall {
  /** A rejection is a bug. */
  readonly response: Promise<LockResponse>;
  /** Ends the wait for the lock. See `LockCancellation`. */
  cancel(isRedirected: boolean): void;
}

export interface Watch {
  /**
   * Resolves with the next batch within `HEARTBEAT_MS`, or with undefined once the stream has been closed or has failed.
   * Call it again only after that. `atMs` is the present time, if it is known.
   */
  next(atMs: number | undefined): Promise<WatchBatch | undefined>;
  /** Ends a pending `next`. It may be called more than once. */
  close(): void;
}

/** The operations that the admin listener needs. */
export interface AdminPort {
  /** Resolves once the coordinator can know whether the client is still connected. */
  hasGone(client: ClientConnection): Promise<boolean>;
  /** Plans a membership change or, given the digest of its plan, commits it. Always resolves. */
  change(change: TopologyChange, planDigest: TopologyDigest | undefined): Promise<TopologyChangeResponse>;
  /** Previews a hint discard, or discards some of the previewed hints. Always resolves. */
  discardHints(request: Omit<HintDiscardRequest, 'id'>): Promise<HintDiscardResponse>;
  /** Asks a storage node to start a backup. The pod reports its progress in heartbeat acks. */
  backUp(node: string): void;
  /** Asks a storage node which cluster backups it can see. Always resolves. */
  listBackups(node: string): Promise<BackupsResponse>;
  /** Asks a storage node whether it and its coordinators can follow a change of N. Always resolves. */
  release(node: string): Promise<ReleaseResponse>;
  readonly cluster: ClusterView;
}

/** What the cluster's events and a bug report need. */
export interface DiagnosticsPort {
  readonly name: string;
  readonly events: EventLog;
  readonly cluster: ClusterView;
  /** Always resolves. */
  inquire(node: string, inquiry: Inquiry): Promise<InquiryResponse>;
  /** Returns this coordinator's part of a bug report. */
  report(): Promise<Record<string, unknown>>;
}

type WithoutId<R> = R extends ClientRequest ? Omit<R, 'id'> : never;
/** A client request without its id, which the pod assigns. */
export type Submission = WithoutId<ClientRequest> & {
  /** The coordinator's own request, which is left out of traces and request metrics. */
  readonly isForRegistry?: true;
};

/** This coordinator's current view of the cluster. */
export interface ClusterView {
  readonly clusterId: string;
  /** The Circlet version of this process. */
  readonly version: string;
  /** N, the number of replicas of each key. A default stands in until a topology is known. */
  readonly replicas: number;
  /** Undefined until a topology is known. */
  readonly ring: Ring | undefined;
  /** Whether the bus is connected. */
  readonly connected: boolean;
  readonly busFault: BusFault | undefined;
  readonly busSplit?: BusSplit | undefined;
  readonly platform?: Platform;
  /** The zones of this coordinator and of its NATS server, if they are known. */
  readonly zone?: string | undefined;
  readonly busZone?: string | undefined;
  /**
   * Since it connected, the coordinator has heard from all storage nodes or has stopped waiting for the rest.
   */
  readonly isSettled: boolean;
  /** Changes whenever a node announces a change of the bucket properties. */
  readonly bucketChanges?: number;
  node(name: string): NodeStatus;
  preferences(vnode: number): PreferenceList;
}

export interface NodeStatus {
  /** Judged by this coordinator's own exchanges with the node. */
  readonly reachable: boolean;
  /** Set while this coordinator's requests go around the node. */
  readonly slow?: { readonly replyMs: number; readonly othersMs: number } | undefined;
  /** The node's latest heartbeat ack. Undefined until one arrives. */
  readonly lastReport: HeartbeatAck | undefined;
  /** The epoch in which the node sent that ack. */
  readonly reportEpoch?: number | undefined;
  /** The node's keys that have a value. Undefined while it counts them. */
  readonly liveKeys?: number | undefined;
  /** Undefined for the memory engine. */
  readonly freeBytes?: number | undefined;
  /** Undefined until the node's current boot has named it. */
  readonly engine?: string | undefined;
  /** The zone of the node's NATS server, if that is not the node's own. */
  readonly natsZone?: string | undefined;
  /** Undefined if the node reports no background work. */
  readonly jobs?: readonly JobReport[] | undefined;
  /** Undefined for a node without a backup location. */
  readonly lastBackups?: LastBackups | undefined;
  /** The last alarm `majority_lost` that the node has reported. */
  readonly majorityLoss?: MajorityLoss | undefined;
  /** The node's wall clock minus this process's monotonic clock. Undefined until it is measured. */
  readonly wallClock?: Offset | undefined;
}

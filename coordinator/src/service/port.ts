import type { BusFault } from '@circlet/shared/host/ports.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/heartbeat.ts';
import type { PreferenceList } from '@circlet/shared/ring/preference-list.ts';
import type { Ring, TopologyDigest } from '@circlet/shared/ring/topology.ts';
import type { Change, ChangeAnswer, Untold } from '../core/admin/changes.ts';
import type { ClientAnswer, ClientRequest } from '../core/client.ts';
import type { Offset } from '../core/cluster/clock-offset.ts';
import type { ListAnswer, ListRequest } from '../core/list/listing.ts';
import type { LossAnswer, LossRequest } from '../core/admin/hint-discards.ts';

/**
 * What the HTTP layer needs of a coordinator. The pod implements it over the machine; tests implement it in memory.
 * Nothing here knows HTTP, so what a request means is decided in one place only.
 */
export interface CoordinatorPort {
  /** Always settles, at the latest with the request's own timeout; a rejection is a bug. */
  submit(request: Submission): Promise<ClientAnswer>;
  /** Keys in the order of their bytes. Always settles. */
  list(request: Omit<ListRequest, 'id'>): Promise<ListAnswer | Untold>;
  readonly cluster: ClusterView;
}

/** What the admin listener needs of it. */
export interface AdminPort {
  /** Without a digest, what would come of the change; with the one that was told, the change itself. Always settles. */
  change(change: Change, commits: TopologyDigest | undefined): Promise<ChangeAnswer>;
  /** Shows hints that could be given up, or discards some of those that were shown. Always settles. */
  lose(request: Omit<LossRequest, 'id'>): Promise<LossAnswer>;
  /** Asks a storage pod to begin a backup. What comes of it is in its pulse. */
  backUp(node: string): void;
  readonly cluster: ClusterView;
}

type WithoutId<R> = R extends ClientRequest ? Omit<R, 'id'> : never;
/** A request whose number among those of the process is the pod's business. */
export type Submission = WithoutId<ClientRequest> & {
  /** No client asked for it: it is in nobody's trace and in no figure. */
  readonly isOwn?: true;
};
export type WriteSubmission = Extract<Submission, { readonly kind: 'write' }>;

/** The cluster as this coordinator sees it at this moment. */
export interface ClusterView {
  readonly clusterId: string;
  /** Of this process. */
  readonly version: string;
  /** Copies of every key, N: from the topology, and from the configuration until one is known. */
  readonly replicas: number;
  /** Undefined until a topology was learnt. */
  readonly ring: Ring | undefined;
  /** Whether the bus is there. */
  readonly connected: boolean;
  readonly busFault: BusFault | undefined;
  /** Since it connected, it has met all storage pods or waited long enough for the rest. */
  readonly isSettled: boolean;
  node(name: string): NodeStatus;
  preferences(vnode: number): PreferenceList;
}

export interface NodeStatus {
  /** Judged by this coordinator's own exchanges with it. */
  readonly reachable: boolean;
  /** What it last said of itself; undefined until it was heard. */
  readonly pulse: HeartbeatAck | undefined;
  /** Its wall clock minus the monotonic clock of this process; undefined until it was measured. */
  readonly wallClock?: Offset | undefined;
}

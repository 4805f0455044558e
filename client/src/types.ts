/** The options and results of the client's calls. `types.test.ts` ties them to the schemas that the server uses. */

/** A number of replicas, or `quorum` for more than half of them. */
export type Replicas = number | 'one' | 'quorum' | 'all';

export interface QuorumOptions {
  /** Replicas that must answer a read. */
  readonly r?: Replicas | undefined;
  /** Replicas that must store a write. */
  readonly w?: Replicas | undefined;
  /** How many of the `r` must be owners of the key. */
  readonly pr?: Replicas | undefined;
  /** How many of the `w` must be owners of the key. */
  readonly pw?: Replicas | undefined;
  /** Whether a fallback node may be used for an owner that is down. */
  readonly sloppy?: boolean | undefined;
}

export interface RequestOptions {
  /** The coordinator's deadline for one attempt, 5,000 by default. The client waits two seconds longer. */
  readonly timeoutMs?: number | undefined;
  /** Ends the call with `deadline_exceeded` after this long, retries included. The default is that of the handle or the client. */
  readonly deadlineMs?: number | undefined;
  /** Ends the call, including its retries. */
  readonly signal?: AbortSignal | undefined;
  /** The W3C trace context that the cluster continues. */
  readonly traceparent?: string | undefined;
}

export interface CallOptions extends QuorumOptions, RequestOptions {}

export interface KeySpaceOptions {
  /** Uses the atomic keys of the bucket. They take no context and no quorum, so the client's default quorums do not apply. */
  readonly atomic?: boolean | undefined;
}

export interface RawGetOptions extends CallOptions, KeySpaceOptions {
  /** Requests a result at least as new as this context. */
  readonly context?: string | undefined;
  /** Adds `explanation` to the result or the error. It needs the right `admin` of the bucket. */
  readonly explain?: boolean | undefined;
}

export interface RawDeleteOptions extends CallOptions, KeySpaceOptions {
  /** The write replaces exactly what this context covers. */
  readonly context?: string | undefined;
  /** Makes all attempts one write. By default, the client numbers a write that has none. */
  readonly idempotencyKey?: string | undefined;
  /** The number of this write. With it, `idempotencyKey` identifies the writer instead of the write. */
  readonly sequence?: number | undefined;
  /** An ETag or `*`. For an ordinary key it needs `context`, and is a check that two writers can both pass. */
  readonly ifMatch?: string | undefined;
  /** For an atomic key, instead of `ifMatch`: the revision that the value must have. */
  readonly ifRevision?: bigint | undefined;
  /** Adds `explanation` to the result or the error. It needs the right `admin` of the bucket. */
  readonly explain?: boolean | undefined;
}

export interface TtlOptions {
  /** The value expires this long after the write. 0 keeps it for ever, even if its bucket has a TTL. */
  readonly ttlSeconds?: number | undefined;
  /**
   * Keeps the key's present expiry. `ttlSeconds` then applies only to a key that has none. It is the default of a call that
   * changes a value that it has read, such as `update`, unless the call or the handle has `ttlSeconds`.
   */
  readonly keepTtl?: boolean | undefined;
}

/** Both are undefined for a value that never expires. */
export interface Expiry {
  /** The time left, rounded up. */
  readonly ttlSeconds: number | undefined;
  /** The instant of expiry, in ISO 8601. */
  readonly expiresAt: string | undefined;
}

export interface ValueEntry<T> extends Expiry {
  readonly value: T;
}

/** An entry of `setMany`. Its own options win over those of the call. */
export type EntryToSet<T> = readonly [key: string, value: T, options?: TtlOptions | undefined];

export interface RawTouchOptions extends CallOptions, KeySpaceOptions {
  /** The new lifetime, from now. 0 removes the expiry. */
  readonly ttlSeconds: number;
  /** For an atomic key: an ETag that the value must have. */
  readonly ifMatch?: string | undefined;
  readonly ifRevision?: bigint | undefined;
}

export interface RawPutOptions extends RawDeleteOptions, TtlOptions {
  readonly contentType?: string | undefined;
  readonly meta?: Readonly<Record<string, string>> | undefined;
  /** For an atomic key: writes only if it has no value. */
  readonly ifAbsent?: boolean | undefined;
  /** Replaces the values that the coordinator finds, so the put needs no `context`. Concurrent writes stay as siblings. */
  readonly replace?: boolean | undefined;
}

export interface RawPatchOptions
  extends RequestOptions,
    Pick<RawPutOptions, 'idempotencyKey' | 'sequence' | 'ifMatch' | 'ifRevision' | 'ifAbsent' | 'explain'> {
  /** Applies only if the patch creates the key. */
  readonly ttlSeconds?: number | undefined;
  /** Makes `ttlSeconds` apply also to an existing key that has no expiry. */
  readonly keepTtl?: boolean | undefined;
}

/** One change of an atomic key's JSON value. `path` names nested fields; without it, the change applies to the whole value. */
export type PatchOperation = { readonly path?: readonly string[] | undefined } & (
  | {
      readonly op: 'increment';
      readonly by: number;
      readonly min?: number | undefined;
      readonly max?: number | undefined;
    }
  | { readonly op: 'add' | 'remove'; readonly values: readonly string[] }
  | { readonly op: 'set'; readonly value: unknown }
  | { readonly op: 'unset' }
);

/** One version of a key. */
export interface Sibling {
  /** Empty for a delete. */
  readonly value: Uint8Array;
  /** True for a delete that was concurrent with a write. */
  readonly deleted: boolean;
  readonly contentType: string;
  readonly meta: Readonly<Record<string, string>>;
  readonly etag: string | undefined;
  /** ISO 8601. It is accurate to the second when a get finds one value. */
  readonly lastModified: string | undefined;
  /** The time left, if the value expires. */
  readonly ttlSeconds: number | undefined;
  /** When that ends, in ISO 8601. */
  readonly expiresAt?: string | undefined;
}

export interface WriteResult {
  /** Send it with the next write of the key. */
  readonly context: string | undefined;
  readonly etag: string | undefined;
  readonly traceId: string | undefined;
  readonly explanation?: Explanation;
  /** The write repeated an earlier one that has been replaced or deleted since, and changed nothing. */
  readonly superseded?: true;
  /** An earlier attempt had stored the write. */
  readonly replayed?: true;
  /** Only for an atomic key. It grows with every change of the key. */
  readonly revision?: bigint;
  /** Whether a delete found a value. It needs the right `read`, and is not reported if you gave a context. */
  readonly existed?: boolean;
  /** The bucket was `lww` for this put, so the put needed no context to replace the value. */
  readonly lastWriteWins?: true;
  /** The coordinator's `Circlet-Warning`, for example that the value may lack its bucket's TTL. */
  readonly warning?: string;
}

export interface TouchResult extends WriteResult, Expiry {}

export interface PatchResult extends WriteResult, Expiry {
  /** The result of the first increment, if there is one. */
  readonly counter: number | undefined;
}

export interface ReadResult extends WriteResult {
  /** None when the key is missing, one as a rule, several after concurrent writes. */
  readonly siblings: readonly Sibling[];
  /** The number of siblings that did not fit the response. The context does not cover them. */
  readonly omitted: number;
  /** Fewer than R owners replied, and fallbacks made up the quorum, so the result can lack recent writes. */
  readonly degraded?: true;
  /** Why there are several siblings: `concurrent_writes`, `reconciler_failed` or `reconciler_missing`. */
  readonly conflict?: { readonly reason: string; readonly detail: string };
}

export interface BatchGet {
  readonly op: 'get';
  readonly bucket: string;
  readonly key: string;
  readonly context?: string | undefined;
}

export interface BatchDelete extends Omit<BatchGet, 'op'> {
  readonly op: 'delete';
  readonly idempotencyKey?: string | undefined;
  readonly sequence?: number | undefined;
}

export interface BatchPut extends Omit<BatchDelete, 'op'>, TtlOptions, Pick<RawPutOptions, 'replace'> {
  readonly op: 'put';
  /** A string is stored as UTF-8. */
  readonly value: Uint8Array | string;
  readonly contentType?: string | undefined;
  readonly meta?: Readonly<Record<string, string>> | undefined;
}

/** Its result is the error `not_found` if the key has no value. */
export interface BatchTouch extends Omit<BatchGet, 'op' | 'context'> {
  readonly op: 'touch';
  readonly ttlSeconds: number;
}

export type BatchOperation = BatchGet | BatchPut | BatchDelete | BatchTouch;

/** Which keys to list, and in which direction. Keys are ordered by their UTF-8 bytes. */
export interface KeyRange {
  readonly prefix?: string | undefined;
  /** The lower bound, inclusive, also with `reverse`. Like `end`, it is a whole key: the prefix is not put before it. */
  readonly start?: string | undefined;
  /** The upper bound, exclusive, also with `reverse`. */
  readonly end?: string | undefined;
  /** Lists the greatest key first. */
  readonly reverse?: boolean | undefined;
}

export interface ListOptions extends KeyRange, RequestOptions {
  /** The most keys to list in all. */
  readonly limit?: number | undefined;
}

export interface EntriesOptions extends ListOptions {
  /**
   * With it, the listing skips each value for which `get` would throw, such as one that fails the schema, and reports it
   * here. Such a value does not count towards `limit`. Without it, the listing throws there.
   */
  readonly onError?: ((error: Error, key: string) => void) | undefined;
}

/** An item of `entries`: a pair that also has the properties of the key's entry. */
export type Listed<E extends ValueEntry<unknown>> = [key: string, value: E['value']] &
  E & { readonly key: string };

export interface KeyPageOptions extends KeyRange, RequestOptions, KeySpaceOptions {
  /** From the previous page. */
  readonly cursor?: string | undefined;
  /** The most keys and folders in this page. */
  readonly limit?: number | undefined;
  /** Keys that contain it after the prefix are left out, and their folders fill `prefixes`. */
  readonly delimiter?: string | undefined;
  /** `true` fills `objects`, and `meta` fills `summaries`. */
  readonly values?: boolean | 'meta' | undefined;
  readonly r?: Replicas | undefined;
}

/** A key without its value. It has only `key` if it could not be read, and the page is then incomplete. */
export interface KeySummary {
  readonly key: string;
  /** The size of the value, or of the siblings that a read returns. */
  readonly bytes: number | undefined;
  /** Set if the key has concurrent values. Of the fields below it then has only the last expiry, if all values expire. */
  readonly siblingCount: number | undefined;
  readonly contentType: string | undefined;
  /** In ISO 8601, as is `expiresAt`. */
  readonly lastModified: string | undefined;
  readonly ttlSeconds: number | undefined;
  readonly expiresAt: string | undefined;
}

export interface KeyPage {
  readonly keys: readonly string[];
  /** The folders, each with the prefix and the delimiter. Empty unless `delimiter` was set. */
  readonly prefixes: readonly string[];
  /** Empty unless `values` was true. */
  readonly objects: readonly (ReadResult & { readonly key: string })[];
  /** Empty unless `values` was `meta`. */
  readonly summaries: readonly KeySummary[];
  /** Undefined on the last page. A page can be empty and still have a cursor. */
  readonly cursor: string | undefined;
  /** Only with `r: 1`: false when keys may be missing because too few replicas of the vnodes in `missing` answered. */
  readonly complete: boolean;
  readonly missing: readonly number[];
  /** Fewer than R owners of some keys replied, so the page can lack recent writes. */
  readonly degraded?: true;
  readonly traceId: string | undefined;
}

export interface RawRequest extends RequestOptions {
  /** GET by default. */
  readonly method?: 'GET' | 'PUT' | 'POST' | 'PATCH' | 'DELETE' | undefined;
  /** The path and query, percent-encoded and beginning with a slash. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string | undefined>> | undefined;
  readonly body?: Uint8Array | string | undefined;
  /** Whether the request may be repeated after it may have been applied. By default only a GET may. */
  readonly idempotent?: boolean | undefined;
}

export interface BucketProperties extends QuorumOptions {
  /** `siblings`, `lww` or the name of a reconciler. */
  readonly reconcile?: string | undefined;
  readonly ttlSeconds?: number | undefined;
  readonly valueBytes?: number | undefined;
}

export interface BucketInfo {
  readonly bucket: string;
  readonly version: number;
  readonly changedAt: string | null;
  readonly properties: BucketProperties;
}

/** The properties to change. Null removes one. */
export type BucketPropertyChanges = {
  readonly [Name in keyof BucketProperties]?: BucketProperties[Name] | null;
};

/** What a cluster holds. The figures are estimates that may lag. */
export interface Usage {
  /** The buckets that hold live keys and that the token may list, ordered by name. */
  readonly buckets: readonly BucketUsage[];
  /** False if too few nodes have reported, so that buckets may be missing and figures rough. */
  readonly complete: boolean;
}

/** `bytes` is the size of one copy of the values, with all siblings. */
export interface BucketUsage {
  readonly bucket: string;
  readonly ordinary: { readonly keys: number; readonly bytes: number };
  readonly atomic: { readonly keys: number; readonly bytes: number };
}

export interface ClusterInfo {
  readonly clusterId: string;
  readonly epoch: number;
  readonly partitions: number;
  readonly replicas: number;
  /** The old and the new number of replicas, while it changes. */
  readonly replicasChange?: { readonly from: number; readonly to: number } | undefined;
  readonly limits: { readonly valueBytes: number; readonly keyBytes: number; readonly bucketBytes: number };
  readonly nodes: {
    readonly up: number;
    readonly down: number;
    readonly joining: number;
    readonly leaving: number;
  };
  readonly reaping: { readonly lastAt: string | null; readonly waitsFor: string };
  /** When the last complete backup began, and a later degraded one. Absent if no node has a backup location. */
  readonly backups?:
    | {
        readonly lastCompleteAt: string | null;
        readonly lastDegradedAt: string | null;
        /** Present if the newest backup is torn. */
        readonly lastTornAt?: string | undefined;
        readonly overdue: boolean;
      }
    | undefined;
  /** Present if the nodes have reported that they have no backup location. */
  readonly noBackupLocation?: true | undefined;
  /** The shares of keys, from 0 to 1, for which requests with the default quorums fail. Absent if all are 0. */
  readonly unavailable?:
    | {
        readonly write: number;
        readonly read: number;
        readonly quorumRead: number;
        readonly atomic: number;
        readonly vnodes: readonly number[];
      }
    | undefined;
  /** Present while every write with the default quorum fails. */
  readonly outage?: { readonly reason: string; readonly detail: string } | undefined;
  /** For an operator: the alarms whose cause lasts, if there are any, with the processes that have raised each. */
  readonly alarms?:
    | readonly { readonly name: string; readonly text: string; readonly processes: readonly string[] }[]
    | undefined;
  /** For an operator: the tokens, certificates and CAs that expire soon or have expired, if there are any. */
  readonly expiring?:
    | readonly { readonly kind: string; readonly name: string; readonly expiresAt: string }[]
    | undefined;
  /** Present while NATS servers are cut off from the coordinator's. `nodes` answer only through those. */
  readonly busSplit?: { readonly servers: number; readonly nodes: number } | undefined;
  /** For an operator: present for a minute after an outage of NATS, while the coordinator cannot reach every node. */
  readonly busRecovering?: true | undefined;
  /** `kubernetes` or `dev`, if the coordinator runs on Kubernetes or in `circlet dev`. */
  readonly platform?: string | undefined;
  /** The zones of the coordinator and of its NATS server, or null if unknown. Present if the nodes are in several zones. */
  readonly zones?: { readonly coordinator: string | null; readonly nats: string | null } | undefined;
  readonly version: string;
}

/** A storage node. A statistic that the coordinator does not know is null. */
export interface NodeInfo {
  readonly name: string;
  readonly id: string;
  readonly zone: string;
  readonly state: string;
  readonly status: string;
  readonly ready: boolean | null;
  /** When a node that the coordinator cannot reach last answered it, in ISO 8601. */
  readonly downSince?: string | undefined;
  /** How many epochs of the topology have begun since then. */
  readonly missedEpochs?: number | undefined;
  /** An operator has removed the dead node, and others are taking over its vnodes. */
  readonly removed?: true | undefined;
  readonly diskFull?: true | undefined;
  /** The node cannot even delete or vote, because its reserve or its files are gone. */
  readonly readOnly?: true | undefined;
  readonly freeBytes?: number | undefined;
  /** The engine of the node's store, such as `sqlite` or `rocksdb`. */
  readonly engine?: string | undefined;
  /** Present while requests go around the node: the longest recent wait for its reply, and the usual limit of the others. */
  readonly slow?: { readonly replyMs: number; readonly othersMs: number } | undefined;
  /** Present while the node is behind after an absence: the hints and rows that the other nodes have yet to send it. */
  readonly backlog?: number | undefined;
  /** Like `backlog`, but from the nodes whose part has not shrunk for a minute. The whole backlog is the sum of both. */
  readonly stalledBacklog?: number | undefined;
  /** The zone of the node's NATS server, if that is not the node's own. */
  readonly natsZone?: string | undefined;
  /** Present while keys are unavailable because of this node: `down`, `not_ready`, `disk_full` or `refilling`. */
  readonly obstacle?: string | undefined;
  /** The last time that so many `nodes` had lost data that atomic keys of some vnodes may have gone back. */
  readonly majorityLost?:
    | { readonly at: string | null; readonly vnodes: number; readonly nodes: readonly string[] }
    | undefined;
  readonly weight: number;
  readonly vnodes: number;
  /** Keys with a value of which the node has a replica. Null while the node counts them. */
  readonly liveKeys?: number | null;
  /** Background work in progress, such as `transfer` or `backup`. `leftMs` is null if there is no estimate. */
  readonly jobs?:
    | readonly { readonly name: string; readonly percent: number; readonly leftMs: number | null }[]
    | undefined;
  /** Stored rows, including those of deleted and expired keys that await reaping. */
  readonly keys: number | null;
  readonly bytes: number | null;
  readonly hints: {
    readonly held: number | null;
    readonly owed: number | null;
    readonly oldestAgeMs: number | null;
  };
  /** Keys that unfinished transactions hold. Absent if the node is down. */
  readonly intents?: { readonly keys: number; readonly oldestAgeMs: number } | undefined;
  readonly reaping: { readonly rows: number | null; readonly waitsFor: string | null };
  readonly version: string | null;
}

export interface KeyLocation {
  readonly vnode: number;
  readonly position: string;
  readonly preferenceList: readonly {
    readonly node: string;
    readonly role: string;
    readonly status: string;
  }[];
}

/** The replicas that a request called, and what they answered. */
export interface Explanation {
  readonly traceId: string;
  /** The last attempts at a transaction, each with the operations whose keys another request held. */
  readonly attempts?:
    | readonly {
        readonly attempt: number;
        readonly afterMs: number;
        readonly tookMs: number;
        readonly outcome: string;
        readonly blocked: readonly number[];
      }[]
    | undefined;
  readonly operationsOmitted?: number | undefined;
  readonly operations: readonly {
    readonly does: string;
    /** Which step of a transaction this is. */
    readonly step?:
      | { readonly name: string; readonly attempt: number; readonly operation: number }
      | undefined;
    readonly epoch: number;
    readonly vnode: number;
    readonly replicas: number;
    readonly need: number;
    readonly needOwners: number;
    readonly sloppy: boolean;
    readonly nodes: readonly {
      readonly node: string;
      readonly role: string;
      readonly skipped?: string | undefined;
      /** The node's zone, if the coordinator is in another. */
      readonly otherZone?: string | undefined;
    }[];
    readonly calls: readonly {
      readonly node: string;
      readonly asked: string;
      readonly hint?: boolean | undefined;
      readonly afterMs: number;
      readonly tookMs?: number | undefined;
      readonly outcome?: string | undefined;
      readonly digest?: string | undefined;
    }[];
    readonly callsOmitted?: number | undefined;
    readonly repairs: readonly string[];
  }[];
}

/** Who holds a lock. */
export interface LockHolder {
  /** The holder's fencing token. */
  readonly token: bigint;
  /** The text that the holder has set, or else the empty string. */
  readonly value: string;
}

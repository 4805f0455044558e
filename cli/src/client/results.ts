import type * as Raw from '@circlet/client/index.ts';
import { bufferOf, onlyValue, statusOf } from '../support/client-results.ts';

/**
 * The results of `CircletClient`, converted from those of `@circlet/client`. Unknown values are undefined
 * here, not null.
 */

/** One current value of a key. A key has several after concurrent writes, until a client resolves them. */
export interface Sibling {
  readonly etag: string | undefined;
  readonly contentType: string;
  /** In the coordinator's format. */
  readonly lastModified: string | undefined;
  readonly meta: Readonly<Record<string, string>>;
  /** A concurrent delete: the value is empty. */
  readonly deleted: boolean;
  readonly value: Buffer;
}

export type GetResult =
  | { readonly kind: 'value'; readonly context: string | undefined; readonly sibling: Sibling }
  | {
      readonly kind: 'siblings';
      readonly context: string | undefined;
      readonly siblings: readonly Sibling[];
      /** How many more did not fit the response, if any. The context does not cover them. */
      readonly omitted?: number;
    }
  /** A deleted key has a context, so that a new write can supersede the tombstone. */
  | { readonly kind: 'missing'; readonly context: string | undefined };

export interface WriteResult {
  /** The context that the writer sent, plus this write. Send it with the next write of the key. */
  readonly context: string | undefined;
  readonly etag: string | undefined;
}

export interface ClusterInfo {
  readonly clusterId: string;
  readonly epoch: number;
  readonly partitions: number;
  readonly replicas: number;
  /** ISO 8601; undefined when there was no reap round yet. */
  readonly reaping: { readonly lastAt: string | undefined; readonly waitsFor: string | undefined };
  /** Present while every write with the default quorum fails. */
  readonly outage?: { readonly reason: string; readonly detail: string };
  readonly version: string | undefined;
}

export interface NodeInfo {
  readonly name: string;
  readonly id: string | undefined;
  readonly zone: string | undefined;
  readonly state: string;
  /** The status that the cluster reports, or `unready` if the node responds but serves no requests. */
  readonly status: string;
  /** Present while it serves reads only. */
  readonly diskFull?: true;
  readonly weight: number | undefined;
  readonly vnodes: number | undefined;
  readonly keys: number | undefined;
  readonly bytes: number | undefined;
  readonly hints: {
    readonly held: number | undefined;
    readonly owed: number | undefined;
    readonly oldestAgeMs: number | undefined;
  };
  readonly reaping: { readonly rows: number | undefined; readonly waitsFor: string | undefined };
  readonly version: string | undefined;
}

export interface Location {
  readonly vnode: number | string;
  readonly position: string;
  readonly preferenceList: readonly {
    readonly node: string;
    readonly role: string;
    readonly status: string;
  }[];
}

export interface Bucket {
  readonly bucket: string;
  /** Grows with each change. */
  readonly version: number;
  /** ISO 8601; undefined when the bucket never had properties. */
  readonly changedAt: string | undefined;
  readonly properties: Readonly<Record<string, unknown>>;
}

/** A page of the keys of a bucket, in the order of their bytes. */
export interface KeyPage {
  /** Empty when values were requested. */
  readonly keys: readonly string[];
  readonly objects: readonly {
    readonly key: string;
    readonly ttlSeconds: number | undefined;
    readonly siblings: readonly Sibling[];
    /** How many more siblings did not fit the page. */
    readonly omitted: number;
  }[];
  /** Undefined on the last page. */
  readonly cursor: string | undefined;
  /** The number of vnodes with too few reachable owners. Their keys may be missing. */
  readonly missing: number;
}

export function getResultOf(read: Raw.ReadResult): GetResult {
  const { context, siblings, omitted } = read;
  const only = onlyValue(read);
  if (only !== undefined) {
    // A single value has the date of its Last-Modified header.
    const lastModified = only.lastModified && new Date(only.lastModified).toUTCString();
    return { kind: 'value', context, sibling: siblingOf({ ...only, lastModified }) };
  }
  if (siblings.length === 0) return { kind: 'missing', context };
  return { kind: 'siblings', context, siblings: siblings.map(siblingOf), ...(omitted > 0 && { omitted }) };
}

function siblingOf({ etag, contentType, lastModified, meta, deleted, value }: Raw.Sibling): Sibling {
  return { etag, contentType, lastModified, meta, deleted, value: bufferOf(value) };
}

export function keyPageOf({ keys, objects, cursor, missing }: Raw.KeyPage): KeyPage {
  return {
    keys: objects.length > 0 ? [] : keys,
    objects: objects.map((object) => ({
      key: object.key,
      ttlSeconds: onlyValue(object)?.ttlSeconds,
      siblings: object.siblings.map(siblingOf),
      omitted: object.omitted,
    })),
    cursor,
    missing: missing.length,
  };
}

export function bucketOf({ bucket, version, changedAt, properties }: Raw.BucketInfo): Bucket {
  return { bucket, version, changedAt: changedAt ?? undefined, properties: { ...properties } };
}

export function clusterOf(cluster: Raw.ClusterInfo): ClusterInfo {
  const { outage, clusterId, epoch, partitions, replicas, reaping, version } = cluster;
  return {
    ...(outage && { outage }),
    clusterId,
    epoch,
    partitions,
    replicas,
    reaping: picked(reaping, 'lastAt', 'waitsFor'),
    version,
  };
}

export function nodeOf(node: Raw.NodeInfo): NodeInfo {
  return {
    ...picked(node, 'id', 'zone', 'weight', 'vnodes', 'keys', 'bytes', 'version'),
    name: node.name,
    state: node.state,
    status: statusOf(node),
    ...(node.diskFull && { diskFull: true }),
    hints: picked(node.hints, 'held', 'owed', 'oldestAgeMs'),
    reaping: picked(node.reaping, 'rows', 'waitsFor'),
  };
}

type Picked<T, K extends keyof T> = { [Name in K]: NonNullable<T[Name]> | undefined };

function picked<T, K extends keyof T>(fields: T | undefined, ...names: K[]): Picked<T, K> {
  return Object.fromEntries(names.map((name) => [name, fields?.[name] ?? undefined])) as Picked<T, K>;
}

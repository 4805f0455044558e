/** A request for one page of full keys, in byte order. */
export interface ListRequest {
  readonly id: number;
  /** The range is from `from`, inclusive, to `end`, exclusive. */
  readonly from: Uint8Array;
  readonly end: Uint8Array;
  readonly limit: number;
  /** How many owners of each key to query: 1..N. */
  readonly r: number;
  /** The time against which expiry is judged, in milliseconds since 1970. */
  readonly atMs: number;
  readonly timeoutMs: number;
}

export interface ListResponse {
  readonly kind: 'listed';
  readonly names: readonly ListedKey[];
  /** Where the next page starts. Undefined on the last page. */
  readonly next: Uint8Array | undefined;
  /** Vnodes for which too few owners replied, so their keys may be missing. */
  readonly missing: readonly number[];
}

export interface ListedKey {
  readonly key: Uint8Array;
  /** Only a read can decide whether the key exists: its owners disagree, or it has several siblings. */
  readonly isUnsure: boolean;
}

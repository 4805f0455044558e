import type { ListRange } from '@circlet/shared/protocol/coordinator-node/list-order.ts';
import type { QuorumLevel } from '../client.ts';
import type { RequestOrigin } from '../request/origin.ts';

/** A request for one page of full keys. Of each folder, the page has only the first key that may be live. */
export interface ListRequest extends ListRange, Pick<RequestOrigin, 'id' | 'caller' | 'traceBuffer'> {
  readonly limit: number;
  /** Once the page has this many keys, it takes what the owners have already sent, and asks for no more. Default: `limit`. */
  readonly enough?: number | undefined;
  /** How many owners of each key to query: 1..N. */
  readonly r: number;
  /** Set if `r` was given as `quorum` or `all`. It then follows N. */
  readonly rLevel?: QuorumLevel | undefined;
  /** The time against which expiry is judged, in milliseconds since 1970. */
  readonly atMs: number;
  readonly timeoutMs: number;
  /** Set if the listing is a part of a request with a longer timeout (rule 44). */
  readonly downAfterMs?: number | undefined;
}

export interface ListResponse {
  readonly kind: 'listed';
  readonly names: readonly ListedKey[];
  /** The position at which the next page starts (`ListOrder`). Undefined on the last page. */
  readonly next: Uint8Array | undefined;
  /** Vnodes for which too few owners replied, so their keys may be missing. */
  readonly missing: readonly number[];
  /** Those of them for which no owner replied, or fewer than R owners and fallbacks are reachable. */
  readonly unreadable: readonly number[];
}

export interface ListedKey {
  readonly key: Uint8Array;
  /** Only a read can decide whether the key exists: its owners disagree or are too few, or it has several siblings. */
  readonly isUnsure: boolean;
}

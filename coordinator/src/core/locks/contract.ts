import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { AtomicFailure } from '../atomic/contract.ts';
import type { RequestOrigin } from '../request/origin.ts';

/** A request of `/v1/locks`. It gets one response. */
export interface LockRequest extends RequestOrigin {
  /** Built by `atomicKey`. */
  readonly key: FullKey;
  readonly action: LockAction;
  /** The time of the request, in whole milliseconds since 1970. */
  readonly atMs: number;
}

export type LockAction = Acquire | OwnerAction;

export interface Acquire {
  readonly kind: 'acquire';
  /** Built by `contenderId`. All requests of one acquisition have the same, through any coordinator. */
  readonly contender: string;
  /** The client can repeat the request with this `contender`. */
  readonly isRepeatable: boolean;
  readonly ttlSeconds: number;
  readonly waitMs: number;
  /** The client renews a grant that `isShort` before it uses it. */
  readonly takesShortLease?: boolean;
  /** If the request is refused without a wait, the contender keeps a position in the queue for this long. */
  readonly reserveMs?: number | undefined;
  /** The holder's first value. A repeated request does not change it. */
  readonly value?: string | undefined;
}

/** Text of the holder's choice, such as its address. */
export interface HolderValue {
  readonly text: string;
  /** Orders the values of one ownership, from 0. A value without one replaces any other. */
  readonly sequence: number | undefined;
}

/** What others are told about the holder of a lock. */
export interface HolderView {
  readonly token: string;
  /** Empty if the holder has set none. */
  readonly value: string;
}

export type OwnerAction =
  | {
      readonly kind: 'renew';
      readonly holder: string;
      readonly ttlSeconds: number;
      readonly value?: HolderValue | undefined;
    }
  /** With `etag`, it takes back one grant, and spares the lock if another request has been granted it since. */
  | { readonly kind: 'release'; readonly holder: string; readonly etag?: string }
  /** Ends an acquisition, whether it waits or has won. */
  | { readonly kind: 'giveUp'; readonly contender: string };

/** Ends the wait of a request, which then gets `held`. It does nothing once the request has its response. */
export interface LockCancellation {
  readonly key: FullKey;
  readonly request: number;
  /** The client is told to repeat its request, so its place stays live. */
  readonly isRedirected: boolean;
}

export interface LockResponse {
  readonly kind: 'lock';
  readonly result: LockResult;
  /** How long the request has waited for its turn. */
  readonly queuedMs?: number;
}

export type LockResult =
  | Grant
  /** The response to `giveUp`, to `release` and to its repeats. */
  | { readonly kind: 'ended' }
  /** Another contender has the lock, or is ahead. `by` is the holder that the coordinator saw last. */
  | { readonly kind: 'held'; readonly by?: HolderView | undefined }
  /** The key no longer has this holder. `isFinal`: no earlier attempt at this release has ended the ownership either. */
  | { readonly kind: 'lost'; readonly isFinal?: boolean }
  /** `notALock`: the key has other data, which never expires. `late`: writing the grant took longer than the lease. */
  | { readonly kind: 'notALock' | 'late' }
  | { readonly kind: 'failed'; readonly failure: AtomicFailure };

/** A write that has given an owner its lease. */
export interface Grant {
  readonly kind: 'granted';
  /** Identifies one ownership, from the acquisition to the release. */
  readonly holder: string;
  /** The fencing token, in decimal. */
  readonly token: string;
  /** The holder's value after this write. */
  readonly value: string | undefined;
  /** The lease began at least this long after the request's `atMs`. */
  readonly waitedMs: number;
  /** The lease lasts only `HANDOVER_SECONDS`, because the client may have died during its wait. */
  readonly isShort: boolean;
  /** Set if no other request knows of this ownership: the ETag with which to take the grant back. */
  readonly undo: string | undefined;
}

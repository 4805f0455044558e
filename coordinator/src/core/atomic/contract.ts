import type { TtlCondition } from '@circlet/shared/protocol/coordinator-node/atomic.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Condition, Failure } from '../client.ts';
import type { RequestOrigin } from '../request/origin.ts';
import type { OperationReport } from '../rpc/report.ts';

/** A linearizable operation on one atomic key. It needs a majority of N among the key's owners. */
export interface AtomicRequest extends RequestOrigin {
  /** Built by `atomicKey`. */
  readonly key: FullKey;
  readonly action: AtomicAction;
  /** The time of the request, in whole milliseconds since 1970. A TTL starts then, and expiry is judged by it. */
  readonly atMs: number;
  readonly timeoutMs: number;
}

export type AtomicAction = { readonly kind: 'get' } | AtomicWriteAction;
export type AtomicWriteAction = AtomicPut | AtomicDelete | AtomicPatch | AtomicTouch;
/** A write within a transaction, which has one identity for all. */
export type StepAction =
  Omit<AtomicPut, 'identity'> | Omit<AtomicPatch, 'identity'> | Omit<AtomicDelete, 'identity'>;

/** A revision, like a tag, matches only a live value. */
export type AtomicCondition =
  Condition | { readonly kind: 'absent' } | { readonly kind: 'revision'; readonly revision: bigint };

interface AtomicWrite {
  /** `etags` holds quoted tags as responses carry them, or `*`, which matches any live value. */
  readonly condition: AtomicCondition | undefined;
  /** Undefined without an Idempotency-Key. The coordinator then identifies its own retries. */
  readonly identity: RequestIdentity | undefined;
}

export interface AtomicPut extends AtomicWrite {
  readonly kind: 'put';
  /** Content type, metadata and value, as `encodeBody` returns them. The caller has checked their size. */
  readonly body: Uint8Array;
  /** Undefined for a value that never expires. */
  readonly ttlSeconds: number | undefined;
  /** If set, the TTL applies only if the key lacks this. Otherwise the key keeps its expiry. */
  readonly ttlIf?: TtlCondition | undefined;
}

/** Changes only the expiry. On a key without a value it fails with `precondition_failed` and no `etag`. */
export interface AtomicTouch extends AtomicWrite {
  readonly kind: 'touch';
  /** Undefined removes the expiry. */
  readonly ttlSeconds: number | undefined;
}

/** Deleting an absent key succeeds, unless a condition fails. */
export interface AtomicDelete extends AtomicWrite {
  readonly kind: 'delete';
}

/** A patch keeps the content type and metadata. A key that it creates is `application/json`. */
export interface AtomicPatch extends AtomicWrite {
  readonly kind: 'patch';
  /** The operations in the form that `applyPatch` takes, at most `VALUE_BYTES_MAX` long. */
  readonly patch: Uint8Array;
  /** Applies only if the patch creates the key or, with `ttlIf`, if the key has no expiry. */
  readonly ttlSeconds: number | undefined;
  readonly ttlIf?: 'no_expiry' | undefined;
  /** The largest value that the patch may produce. A patch that does not grow the value is exempt. */
  readonly valueBytesMax: number;
}

/** Identifies all attempts at one request, through any coordinator. Both hashes are 8-byte binary strings. */
export interface RequestIdentity {
  /** A hash of the principal, the key and the Idempotency-Key. */
  readonly writer: string;
  /** `Circlet-Sequence`. Without it, `writer` identifies a single request. */
  readonly sequence: number | undefined;
  /** A hash of the method, body, condition and the TTL that the client sent. */
  readonly fingerprint: string;
  /** An earlier attempt has an unknown outcome. A refusal then gets a receipt, which makes it final. */
  readonly isRetry?: boolean | undefined;
  /** `Circlet-Idempotency-TTL`: for how long after the first attempt a retry may reach a coordinator. */
  readonly retryForMs?: number | undefined;
}

export interface AtomicResponse {
  readonly kind: 'atomic';
  readonly result: AtomicResult;
  /** One report per operation, in order. Unless the request is explained, only the failed one. */
  readonly reports?: readonly OperationReport[];
}

export type AtomicResult =
  | ({ readonly kind: 'found' } & AtomicValue)
  /** A get of a key that was never written, is deleted or has expired. */
  | { readonly kind: 'absent' }
  | AtomicWritten
  /** `isFinal`: the refusal has a receipt, so every other attempt at the request gets it too. */
  | { readonly kind: 'failed'; readonly failure: AtomicFailure; readonly isFinal?: true };

export interface AtomicValue {
  /** For `decodeBody`. Its checksum has been verified. */
  readonly body: Uint8Array;
  /** Quoted. It identifies the operation that last changed the value. */
  readonly etag: string;
  /** Grows with every change of the value, also across a delete. It can exceed 2^53. */
  readonly revision: bigint;
  /** The `atMs` of the request that last changed the value. */
  readonly writtenAtMs: number;
  /** In milliseconds since 1970. Undefined for a value that never expires. */
  readonly expiresAtMs: number | undefined;
}

/** A repeated request gets the `etag`, `revision`, `counter` and `existed` of its first execution. */
export interface AtomicWritten {
  readonly kind: 'written';
  /** Undefined for a delete. */
  readonly etag: string | undefined;
  readonly revision: bigint;
  /** The result of a patch's first increment. */
  readonly counter: number | undefined;
  /** The key had a live value before. A put or patch with `false` created the key. */
  readonly existed: boolean;
  /** An earlier attempt had already applied the request. */
  readonly isRepeat: boolean;
  /** That attempt is known to be an earlier request of the client, and not a proposal for this one. */
  readonly isReplay?: boolean;
  /**
   * When the key expires, if it has a value that does. A repeat gets the key's present expiry, because a receipt
   * has no room for it beside a counter. A repeated touch gets the one that it set.
   */
  readonly expiresAtMs: number | undefined;
}

/**
 * A failure without an `outcome` field changed nothing and never will. Of `Failure`, atomic requests use
 * `quorum_unavailable`, `timeout`, `overloaded`, `internal`, `precondition_failed`, `idempotency_mismatch` and
 * `sequence_passed`.
 */
export type AtomicFailure =
  | Failure
  /** After `retryAfterMs`, enough of the present receipts have ended. */
  | { readonly code: 'history_full'; readonly retryAfterMs: number }
  /** `index` is the position of the patch operation that was refused, and `expiresAtMs` the key's present expiry. */
  | {
      readonly code: 'wrong_type' | 'out_of_range';
      readonly index: number;
      readonly expiresAtMs?: number | undefined;
    }
  /** The patch would produce a value of `bytes`, which exceeds `valueBytesMax`. */
  | { readonly code: 'value_too_large'; readonly bytes: number };

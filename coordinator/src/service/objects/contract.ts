import type { Context } from '@circlet/shared/causality/context.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Resolution } from '../buckets/reconcile.ts';
import type { OperationReport } from '../../core/rpc/report.ts';
import type { Condition, Quorum, WriteRemarks } from '../../core/client.ts';
import type { WriteNumbers } from '../../core/write/write-numbers.ts';
import type { Expiry } from '../part.ts';
import type { Client, CoordinatorPort } from '../port.ts';
import type { Problem } from '../problems.ts';
import type { Presenter, Representation } from '../representation.ts';
import type { Idempotency } from '../write-id.ts';

export interface Explainable {
  /** Undefined for the coordinator's own request. */
  readonly client: Client | undefined;
  /** If set, receives a report of each read and write that the request needed (`explain=1`). */
  readonly reports?: OperationReport[] | undefined;
}

/** A read of one key, from an HTTP request of its own, a batch or a listing. */
export interface ObjectGet extends Explainable {
  readonly key: FullKey;
  readonly quorum: Quorum;
  readonly clientContext: ClientContext | undefined;
  /** The context of a read by this coordinator. The result is at least as new as that too. */
  readonly seen?: Context | undefined;
  /** The most bytes of sibling values to return. */
  readonly bytesMax: number;
  /** How the bucket resolves siblings. Undefined returns them to the client. */
  readonly reconcile: Resolution | undefined;
}

export interface ObjectWrite extends Explainable {
  /** The name of the authenticated client. */
  readonly principal: string;
  readonly key: FullKey;
  readonly quorum: Quorum;
  readonly method: 'PUT' | 'DELETE';
  /** The value in its stored form (`core/request/body.ts`). Undefined for a delete. */
  readonly body: Uint8Array | undefined;
  /** The TTL that the client sent: 0 means no expiry, undefined means the bucket's default. */
  readonly ttlSeconds: number | undefined;
  /**
   * The bucket's default TTL. It is not hashed into the write id, so a retry still matches after the default
   * has changed.
   */
  readonly defaultTtlSeconds?: number | undefined;
  /** The value takes over the key's expiry. `ttlSeconds` applies only if the key has none. */
  readonly keepsTtl?: boolean | undefined;
  readonly clientContext: ClientContext | undefined;
  readonly idempotency: Idempotency | undefined;
  readonly condition: Condition | undefined;
  readonly returnValue: boolean;
  readonly bytesMax: number;
  readonly reconcile: Resolution | undefined;
  /** Returns whether the bucket is known to be `lww` right now, so that a put without a context may replace unread values. */
  readonly mayOverwrite?: () => boolean;
  /** The put replaces whatever the coordinator can read. It has no context. */
  readonly replaces?: boolean | undefined;
  /** The client says that an earlier attempt has an unknown outcome. */
  readonly isRetry?: boolean | undefined;
}

export interface ObjectTouch extends Explainable {
  readonly key: FullKey;
  readonly quorum: Quorum;
  /** 0 removes the expiry. */
  readonly ttlSeconds: number;
  readonly reconcile: Resolution | undefined;
}

/** The context token that the client sent, and its decoded form. */
export interface ClientContext {
  readonly token: string;
  readonly context: Context;
}

export type ObjectResult =
  | (WriteRemarks & {
      readonly kind: 'representation';
      readonly representation: Representation;
      /** Fewer than R owners have replied. */
      readonly isPartial?: true;
    })
  | (WriteRemarks & {
      readonly kind: 'done';
      readonly token: string | undefined;
      readonly etag: string | undefined;
      /** The request retried a write that a later write has replaced, so it changed nothing. */
      readonly isSuperseded?: boolean;
      /** For a delete without a context: whether a get would have found a value. */
      readonly existed?: boolean | undefined;
      /** For a touch. */
      readonly expiry?: Expiry;
    })
  | { readonly kind: 'failed'; readonly problem: Problem };

export type ReadOutcome = Exclude<ObjectResult, { readonly kind: 'done' }>;

export interface ObjectServiceOptions extends Presenter {
  readonly port: CoordinatorPort;
  readonly writeNumbers: WriteNumbers;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
  readonly monotonicMs: () => number;
  /** Logs an error that indicates a bug or corrupt data. */
  readonly alarm: (event: string, error: unknown) => void;
  /** Marks the requests as the coordinator's own (for the bucket registry) rather than a client's. */
  readonly isForRegistry?: true;
}

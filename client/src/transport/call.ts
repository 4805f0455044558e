import type { CircletError } from '../errors.ts';
import type { Bounded } from './deadline.ts';
import type { TransportRequest, TransportResponse } from './transport.ts';

/** A request, and what decides whether it may be sent again. */
export interface Call {
  readonly method: TransportRequest['method'];
  readonly path: string;
  readonly headers?: Readonly<Record<string, string | number | undefined>> | undefined;
  readonly body?: Uint8Array | undefined;
  readonly isWrite: boolean;
  /** The request may be repeated after an attempt whose outcome is unknown, or beside one. */
  readonly idempotent: boolean;
  /** Learns whether the key has recorded the call's refusal as the result of all attempts. */
  readonly refusal?: { isFinal: boolean } | undefined;
  /** A repeat that arrives late would undo a later write, so the request is never sent beside another attempt. */
  readonly neverHedges?: boolean;
  /** A write of an atomic key, which recognises a repeat by its receipt. */
  readonly hasReceipt?: boolean | undefined;
  /**
   * A put with `replace`, or a batch with one. Each attempt stores a value unless it finds an earlier one, so two must
   * not overlap, and a retry asks the coordinator to look on every owner.
   */
  readonly replaces?: boolean | undefined;
  /** The coordinator may hold its response for this long, beyond the timeout. */
  readonly waitsMs?: number;
  /** A 404 is a result, not an error. */
  readonly mayBeMissing?: boolean;
  /** The request is for one key, and only the client reads its response, so `autoBatch` may put it in a batch. */
  readonly mayJoinBatch?: boolean;
}

/** The options that the client's own layers add to those of a caller. */
export interface SendOptions extends Bounded {
  /** Lets the session receive an error that it can handle itself, without retries. */
  readonly isFinal?: (error: CircletError) => boolean;
  /** Tells a lease why its renewal is still not done. */
  readonly onFailure?: (error: CircletError) => void;
  /** A lease depends on the request, so it has connections of its own and hedges early. */
  readonly isUrgent?: boolean;
  /** Names one call for many keys. Its requests share batches even without `autoBatch`, but only with each other. */
  readonly bulk?: number;
}

export interface Reply extends TransportResponse {
  /** Another attempt at this write may have been applied. */
  readonly afterUnknown: boolean;
}

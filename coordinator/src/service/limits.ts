import { BATCH_BYTES_MAX, BATCH_OPERATIONS_MAX, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Resolution } from './buckets/reconcile.ts';

/** Configurable limits of the HTTP API. The wire protocol's own limits are in `shared/src/protocol/limits.ts`. */
export interface HttpLimits {
  readonly valueBytes: number;
  readonly batchBytes: number;
  readonly batchOperations: number;
  /** Open streams and waiting gets. */
  readonly watches: number;
  /** How long the client of a stream may leave it unread. */
  readonly unreadMs: number;
  /** How many streams may have been unread for `stalledMs` or longer. */
  readonly stalledStreams: number;
  readonly stalledMs: number;
}

export const DEFAULT_HTTP_LIMITS: HttpLimits = {
  valueBytes: VALUE_BYTES_MAX,
  batchBytes: BATCH_BYTES_MAX,
  batchOperations: BATCH_OPERATIONS_MAX,
  watches: 1_024,
  unreadMs: 75_000,
  stalledStreams: 64,
  stalledMs: 2_000,
};

/** Bytes of sibling values in one response. At least one sibling is always returned. */
export const SIBLINGS_RESPONSE_BYTES_MAX = 8 * 1024 * 1024;
/** The same limit for one get in a batch, which holds many results at once. */
export const BATCH_SIBLINGS_BYTES_MAX = 1024 * 1024;

/** Returns the limit for a key in a batch, listing or watch. Resolving siblings needs all of them, so that has the larger one. */
export function batchBytesMax(reconcile: Resolution | undefined): number {
  return reconcile === undefined ? BATCH_SIBLINGS_BYTES_MAX : SIBLINGS_RESPONSE_BYTES_MAX;
}

/** Bytes of values in a whole batch response: 256 × 64 KiB. Each get beyond it fails with its own problem. */
export const BATCH_RESPONSE_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Estimated memory per batch operation, excluding its value: the task, the read or write, the result and its
 * JSON.
 */
export const BATCH_OPERATION_BYTES = 4 * 1024;
/**
 * Keys of one batch in flight at once: enough to fill frames. It also bounds how far a batch overshoots its
 * byte limit.
 */
export const BATCH_CONCURRENCY = 64;

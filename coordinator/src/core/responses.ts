import type { Context } from '@circlet/shared/causality/context.ts';
import type { Sibling, WriteId } from '@circlet/shared/causality/key-state.ts';
import type { OperationReport, OperationEvent } from './rpc/report.ts';
import type { TopologyChangeResponse, NodeResponse } from './admin/operator-requests.ts';
import type { Waited } from './admission/waited.ts';
import type { AtomicResponse } from './atomic/contract.ts';
import type { ListResponse } from './list/page.ts';
import type { LockResponse } from './locks/contract.ts';
import type { SnapshotResponse, TransactionResponse } from './transactions/contract.ts';
import type { WatchResponse } from './watch/contract.ts';
import type { ReadResult, Failure, WriteRemarks } from './client.ts';

/** Everything that the coordinator's state machine returns to its pod. */
export type CoordinatorResponse =
  | ClientResponse
  | AtomicResponse
  | TransactionResponse
  | SnapshotResponse
  | LockResponse
  | ListResponse
  | WatchResponse
  | OperatorResponse
  | OperationEvent
  | Waited;

export type OperatorResponse = TopologyChangeResponse | NodeResponse;

export type ClientResponse = ClientResult &
  WriteRemarks & {
    /**
     * One report per read or write of the request, in order. Unless the request is explained, only the failed
     * one.
     */
    readonly reports?: readonly OperationReport[];
    /**
     * For a write without an Idempotency-Key: a second lead may have minted a dot for it, or may still do so.
     */
    readonly mayHaveDuplicateAttempt?: true;
    /** A get, or the read before an `lww` write, got fewer than R replies. */
    readonly isDegraded?: boolean;
    /** In an `lww` bucket: this is a retry of a stored write, and a later write wins over it. */
    readonly hasLost?: boolean;
    /** The put may have left values that readers do not see, so the key's ETag may differ from the put's own. */
    readonly maySpareValues?: boolean;
  };

type ClientResult =
  | {
      readonly kind: 'read';
      readonly read: ReadResult;
      /** For a touch: the values that a get would show. */
      readonly values?: readonly Sibling[];
    }
  | {
      readonly kind: 'written';
      readonly context: Context;
      readonly writeId: WriteId;
      /** For a delete without a context: whether a get would have found a value. */
      readonly existed?: boolean;
    }
  /** A delete that found nothing to delete. */
  | { readonly kind: 'nothing'; readonly context: Context }
  | { readonly kind: 'failed'; readonly failure: Failure };

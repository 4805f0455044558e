import type { Context } from '@circlet/shared/causality/context.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Failure, Quorum, ReadResult } from '../client.ts';
import type { OperationEnv } from '../rpc/operation.ts';

export type ReadOperationResult =
  | {
      readonly kind: 'read';
      readonly read: ReadResult;
      /** Fewer than R of the nodes that answered are owners or hold the key. */
      readonly isDegraded: boolean;
    }
  | { readonly kind: 'failed'; readonly failure: Failure };

export interface ReadOptions {
  readonly id: number;
  readonly key: FullKey;
  readonly quorum: Quorum;
  /** The wall-clock time against which expiry is judged. */
  readonly atMs: number;
  readonly atLeast: Context | undefined;
  readonly deadlineMs: number;
  /**
   * Marks the coordinator's internal reads. Their timeout is short, so exceeding it must not mark a node as
   * unreachable for clients.
   */
  readonly isForRegistry?: boolean | undefined;
  /** Queries all owners from the start, whatever R is. */
  readonly queriesAll?: boolean | undefined;
  /** An owner whose reply the result should include. All owners are queried, and it is awaited until the hedge. */
  readonly reportedBy?: string | undefined;
  readonly tracedFor?: number | undefined;
  readonly allowance?: number | undefined;
  readonly done: (env: OperationEnv, result: ReadOperationResult) => void;
  /**
   * Called when a replica's row exceeds the allowance, with the row's size. The operation then ends, whether
   * or not `done` was called.
   */
  readonly onOversize?: (bytes: number) => void;
}

import type { LAST_WRITE_WINS } from '@circlet/shared/api/codes.ts';
import type { MergeFailure } from '../../reconcile/reconcilers.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Part } from '../part.ts';

/** Why a reconciler did not merge the siblings. */
export type Unmerged = MergeFailure;

/** Merges siblings into one value, or returns the reason why it cannot. A value always wins over a concurrent delete. */
export type Reconcile = (
  key: FullKey,
  parts: readonly Part[],
) => Part | Unmerged | undefined | Promise<Part | Unmerged | undefined>;

/** Used when a bucket names a reconciler that this coordinator has not loaded. */
export const MISSING_RECONCILER: Reconcile = () => 'unknown';

/** How a bucket resolves siblings: a reconciler merges them, or the last write wins. */
export type Resolution = Reconcile | typeof LAST_WRITE_WINS;

/** The reconcilers that this coordinator has loaded. */
export interface ReconcilerPort {
  readonly names: readonly string[];
  /** Returns undefined if there is no reconciler of this name. Clients then get the siblings. */
  get(name: string): Reconcile | undefined;
}

export const NO_RECONCILERS: ReconcilerPort = { names: [], get: () => undefined };

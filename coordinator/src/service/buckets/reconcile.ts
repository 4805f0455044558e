import type { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import type { Failure } from '@circlet/reconcile/reconcilers.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Part } from '../representation.ts';

/** Why a reconciler left concurrent values as they are. */
export type Unmerged = Failure;

/** Makes one value of several concurrent ones, or says why it cannot. */
export type Reconcile = (
  key: FullKey,
  parts: readonly Part[],
) => Part | Unmerged | undefined | Promise<Part | Unmerged | undefined>;

/** Stands for a reconciler that a bucket names and this coordinator does not have. */
export const MISSING_RECONCILER: Reconcile = () => 'unknown';

/** What a bucket does with concurrent values: a module merges them, or the last write wins. */
export type Resolution = Reconcile | typeof LAST_WRITE_WINS;

/** The modules that this coordinator has. */
export interface Reconcilers {
  readonly names: readonly string[];
  /** Undefined when there is none of this name: clients get the siblings. */
  by(name: string): Reconcile | undefined;
}

export const NO_RECONCILERS: Reconcilers = { names: [], by: () => undefined };

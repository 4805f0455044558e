import type { LAST_WRITE_WINS } from '@circlet/api/codes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Part } from '../http/representation.ts';

/** Makes one value of several concurrent ones, or leaves them as they are. */
export type Reconcile = (
  key: FullKey,
  parts: readonly Part[],
) => Part | Promise<Part | undefined> | undefined;

/** What a bucket does with concurrent values: a module merges them, or the last write wins. */
export type Resolution = Reconcile | typeof LAST_WRITE_WINS;

/** The modules that this coordinator has. */
export interface Reconcilers {
  readonly names: readonly string[];
  /** Undefined when there is none of this name: clients get the siblings. */
  by(name: string): Reconcile | undefined;
}

export const NO_RECONCILERS: Reconcilers = { names: [], by: () => undefined };

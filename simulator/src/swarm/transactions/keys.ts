import { LOCK_QUEUE_PREFIX } from '@circlet/shared/atomic/lock-format.ts';

// The roles of the atomic keys in a plan with transactions, as indexes.

/** Claimed, checked, deleted and expired by transactions, and written alone in every way. */
export const NAMES = [0, 1, 2] as const;
/** Their balances always sum to 0. */
export const ACCOUNTS = [3, 4, 5] as const;
/** It comes last, because only coordinators write it and it has no history to check. */
export const LOCK = 6;
/** The name of a further key, which coordinators write for the lock. */
export const LOCK_QUEUE = `${LOCK_QUEUE_PREFIX}atomic-${LOCK}`;

/** An absent account has nothing. */
export function balanceOf(content: string | undefined): number {
  return (JSON.parse(content ?? '{}') as { readonly balance?: number }).balance ?? 0;
}

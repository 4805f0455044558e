import { LOCK_QUEUE_PREFIX } from '@circlet/shared/atomic/lock-format.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { atomicKeyNamed } from '../../scenarios/atomic-calls.ts';
import type { Shape } from '../plan.ts';

// The roles of the atomic keys in a plan with transactions, as indexes.

/** Claimed, checked, deleted and expired by transactions, and written alone in every way. */
export const NAMES = [0, 1, 2] as const;
/** Their balances always sum to 0. */
export const ACCOUNTS = [3, 4, 5] as const;
/** The history that is searched ends before it, because only coordinators write it. */
export const LOCK = 6;
/** The name of a further key, which coordinators write for the lock. */
const LOCK_QUEUE = `${LOCK_QUEUE_PREFIX}atomic-${LOCK}`;
/** The first key of the shop, which every order writes. The shop's other keys follow it. */
export const STOCK = 8;
const SHOP_BUCKETS = 3;

export function shopOf({ shopKeys = 0 }: Pick<Shape, 'shopKeys'>): readonly number[] {
  return Array.from({ length: shopKeys }, (_, i) => STOCK + i);
}

/** Returns the atomic keys of any plan, in the order of their indexes. */
export function atomicKeysOf(shape: Shape): readonly { readonly name: string; readonly key: FullKey }[] {
  const names = Array.from({ length: shape.atomicKeys ?? 0 }, (_, i) => `atomic-${i}`);
  if (shape.hasTransactions) names.push(LOCK_QUEUE);
  return [
    ...names.map((name) => ({ name, key: atomicKeyNamed(name) })),
    ...shopOf(shape).map((i) => ({
      name: `atomic-${i}`,
      key: atomicKeyNamed(`atomic-${i}`, `shop-${i % SHOP_BUCKETS}`),
    })),
  ];
}

/** An absent account has nothing. */
export function balanceOf(content: string | undefined): number {
  return (JSON.parse(content ?? '{}') as { readonly balance?: number }).balance ?? 0;
}

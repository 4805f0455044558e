import type { Ring } from '@circlet/shared/ring/topology.ts';

/**
 * Returns the time by which a request judges expiry. It is no earlier than the time by which the last reap round
 * removed expired values, because an owner that kept such a value must not show it to a slow clock (rule 30).
 */
export function clockFor({ topology }: Ring, atMs: number): number {
  return Math.max(atMs, topology.reaped?.expiredMs ?? 0);
}

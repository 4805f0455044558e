import type { NodeView } from '../cluster/node-view.ts';

/** The latency assumed until there are samples. */
const ASSUMED_MS = 10;
const HEDGE_MS_MIN = 10;

/**
 * Returns twice the time within which a typical node nearly always replies to a list request. That is longer than a get
 * waits, because a listing has many requests that can be late, and its hedge discards the work of the late one.
 */
export function hedgeDelayMs(members: readonly NodeView[]): number {
  const latencies = members.map(({ lists }) => lists.quantile(0.95, ASSUMED_MS)).toSorted((a, b) => a - b);
  return Math.max(HEDGE_MS_MIN, 2 * (latencies[latencies.length >> 1] ?? ASSUMED_MS));
}

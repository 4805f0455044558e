import type { SwimConfig } from './config.ts';

/**
 * This node's evidence against one suspect. Hearsay fills `accusers`; only our own failed probe sets
 * `failedAtMs` and so starts the timer that may end in `down`.
 */
export interface Suspicion {
  /**
   * Other members that accused it at this incarnation. Each is first-hand, since accusations are never
   * relayed.
   */
  readonly accusers: Set<string>;
  /** When our own probe first failed, directly and indirectly, with no response since. */
  failedAtMs: number | undefined;
  /** The only suspicion timer that still counts. */
  generation: number | undefined;
}

export function newSuspicion(): Suspicion {
  return { accusers: new Set(), failedAtMs: undefined, generation: undefined };
}

type SuspicionConfig = Pick<
  SwimConfig,
  'probeIntervalMs' | 'suspicionMultiplier' | 'suspicionMaxMultiplier' | 'confirmationsWanted'
>;

/**
 * Returns the milliseconds from our own failed probe to `down` (Lifeguard IV-B). It starts at the maximum and
 * shrinks with the logarithm of the confirmations, so the first one counts most: a node that is alone in
 * seeing a failure is more likely faulty itself. With two members no peer can confirm, so the minimum
 * applies.
 */
export function suspicionTimeoutMs(members: number, confirmations: number, config: SuspicionConfig): number {
  const min = config.suspicionMultiplier * Math.max(1, Math.log10(members + 1)) * config.probeIntervalMs;
  const wanted = Math.min(config.confirmationsWanted, members - 2);
  if (wanted <= 0) return Math.round(min);
  const max = config.suspicionMaxMultiplier * min;
  const heard = Math.log(Math.min(confirmations, wanted) + 1) / Math.log(wanted + 1);
  return Math.round(max - (max - min) * heard);
}

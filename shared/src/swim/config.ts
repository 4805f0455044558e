/** Local tuning of one node's failure detector. Nothing here is on the wire: nodes may differ while a change rolls out. */
export interface SwimConfig {
  /**
   * One probe per this many milliseconds. Every member is probed once per roster round, so halving it halves
   * the time to detect a crash and doubles the idle traffic (two messages sent per node and interval).
   */
  readonly probeIntervalMs: number;
  /**
   * Wait for a direct ack, in milliseconds, before asking helpers; a helper waits as long before it reports failure.
   * Choose the 99.9th percentile of a round trip plus a garbage collection. Too low and every blip costs the helpers
   * traffic; at half the interval or more a helper's report would come after the verdict.
   */
  readonly probeTimeoutMs: number;
  /** Helpers asked per silent target. With 20 % loss each way, 3 cut false failures from 36 % of probes to about 7 %. */
  readonly indirectProbes: number;
  /**
   * The shortest wait from our own failed probe to `down`, as a multiple of max(1, log10(members + 1)) x
   * interval: the time for an accusation to reach the accused and for its refutation to come back.
   */
  readonly suspicionMultiplier: number;
  /**
   * The longest wait, as a multiple of the shortest. It applies while no peer confirms, as happens when this
   * node's own network is faulty. Lifeguard uses 6; 3 is enough here, because hearsay alone never leads to
   * `down`.
   */
  readonly suspicionMaxMultiplier: number;
  /** Independent accusers after which the wait is at its shortest (Lifeguard's K); capped by members - 2. */
  readonly confirmationsWanted: number;
  /**
   * Each node piggybacks an update on this many x ceil(log10(members + 1)) messages. Below 3, message loss
   * starts to drop updates.
   */
  readonly transmitMultiplier: number;
  /**
   * The most updates sent or accepted in one message. 16 names of 64 bytes keep a message near 1 KiB, one
   * packet.
   */
  readonly updatesPerMessageMax: number;
  /**
   * The ceiling of the local health score; interval and timeout stretch by score + 1. A higher value is more
   * tolerant of an overloaded node but detects crashes later: with 4, up to five times later.
   */
  readonly awarenessMax: number;
}

export const SWIM_DEFAULTS: SwimConfig = {
  probeIntervalMs: 1_000,
  probeTimeoutMs: 300,
  indirectProbes: 3,
  suspicionMultiplier: 4,
  suspicionMaxMultiplier: 3,
  confirmationsWanted: 3,
  transmitMultiplier: 4,
  updatesPerMessageMax: 16,
  awarenessMax: 4,
};

/**
 * Defaults overlaid with `config`.
 * @throws RangeError when the numbers contradict each other: a mistake of the host, not of a peer.
 */
export function swimConfig(config: Partial<SwimConfig> = {}): SwimConfig {
  const merged = { ...SWIM_DEFAULTS, ...config };
  if (!(merged.probeTimeoutMs > 0 && 2 * merged.probeTimeoutMs < merged.probeIntervalMs))
    throw new RangeError('probeTimeoutMs must be above 0 and below half of probeIntervalMs');
  if (!(merged.suspicionMultiplier > 0 && merged.suspicionMaxMultiplier >= 1))
    throw new RangeError('suspicionMultiplier must be above 0 and suspicionMaxMultiplier at least 1');
  // Two entries are reserved: one for a claim about the receiver, one for a claim about a ping request's
  // target.
  if (!(merged.updatesPerMessageMax >= 3)) throw new RangeError('updatesPerMessageMax must be at least 3');
  return merged;
}

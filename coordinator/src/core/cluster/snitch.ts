import type { OperationEnv } from '../rpc/operation.ts';

/**
 * Picks the replica to try first, like Cassandra's dynamic snitch: the vnode's preferred lead, unless another
 * node has been clearly faster. With a small margin, all load would chase noise.
 */
export function pickFastest(
  env: OperationEnv,
  names: readonly string[],
  lead: string,
  kind: 'reads' | 'writes',
): string | undefined {
  const assumedMs = ASSUMED_MS[kind];
  let best = names.includes(lead) ? lead : names[0];
  if (best === undefined) return undefined;
  let bestMs = env.node(best)[kind].quantile(0.5, assumedMs);
  for (const name of names) {
    const ms = env.node(name)[kind].quantile(0.5, assumedMs);
    if (ms * 2 + assumedMs < bestMs) {
      best = name;
      bestMs = ms;
    }
  }
  return best;
}

/**
 * The latencies assumed until there are samples: a nearby replica reads within 1 ms and commits within 2 ms.
 */
const ASSUMED_MS = { reads: 1, writes: 2 };

import type { OperationEnv } from '../rpc/operation.ts';

/**
 * Who is asked first of several that could answer alike (Cassandra's dynamic snitch): the vnode's lead, unless another has
 * been clearly quicker. If a little were enough, all load would chase the noise.
 */
export function quickest(
  env: OperationEnv,
  names: readonly string[],
  lead: string,
  sort: 'reads' | 'writes',
): string | undefined {
  const unknownMs = UNKNOWN_MS[sort];
  let best = names.includes(lead) ? lead : names[0];
  if (best === undefined) return undefined;
  let bestMs = env.node(best)[sort].quantile(0.5, unknownMs);
  for (const name of names) {
    const ms = env.node(name)[sort].quantile(0.5, unknownMs);
    if (ms * 2 + unknownMs < bestMs) {
      best = name;
      bestMs = ms;
    }
  }
  return best;
}

/** Before there are samples: a local replica answers within a millisecond, and commits within two. */
const UNKNOWN_MS = { reads: 1, writes: 2 };

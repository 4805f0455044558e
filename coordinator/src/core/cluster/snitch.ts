import type { NodeView } from './node-view.ts';

type Kind = 'reads' | 'writes';

/**
 * Picks the replica to try first, like Cassandra's dynamic snitch: one in the coordinator's zone, and otherwise the
 * vnode's preferred lead, unless another node has been clearly faster. Nearness does not count during a pause, or a
 * frozen node would hold up every write of its zone until it is found to hang.
 */
export function pickFastest(
  views: readonly NodeView[],
  lead: string,
  kind: Kind,
  nowMs: number,
): NodeView | undefined {
  let best = views.find(({ name }) => name === lead) ?? views[0];
  if (best?.isFar === true) best = views.find((view) => !view.isFar && !view.isPausing(nowMs)) ?? best;
  if (best === undefined) return undefined;
  let bestMs = medianMs(best, kind);
  for (const view of views) {
    const ms = medianMs(view, kind);
    if (isClearlySlower(bestMs, ms, kind) && !view.isPausing(nowMs)) {
      best = view;
      bestMs = ms;
    }
  }
  return best;
}

export function medianMs({ reads, writes }: NodeView, kind: Kind): number {
  return (kind === 'reads' ? reads : writes).quantile(0.5, assumedMs(kind));
}

/** The margin is wide, because with a small one all load would chase noise. */
export function isClearlySlower(ms: number, thanMs: number, kind: Kind): boolean {
  return ms > 2 * thanMs + assumedMs(kind);
}

/** The latency assumed until there are samples: a nearby replica reads within 1 ms and commits within 2 ms. */
function assumedMs(kind: Kind): number {
  return kind === 'reads' ? 1 : 2;
}

import type { NodeView } from './node-view.ts';
import type { WindowKind } from './node-window.ts';
import { type Pace, SLOW_MS } from './pace.ts';
import { PATIENCE_P99S } from './slow-nodes.ts';

const KINDS: readonly WindowKind[] = ['write', 'read', 'list'];

/**
 * Returns what operators are told about a slow node, or undefined if the node is not slow.
 *
 * Suppose that two of three nodes take 300 ms. Neither is late, because lateness is measured against a majority, and no request
 * could go around both. Yet both need repair. So a node is also called slow while most of its replies are far behind those of the
 * fastest third of the nodes. In an overload, the nodes with the most work are as far behind, so its queue does not count.
 */
export function slownessOf(
  view: NodeView,
  cluster: { readonly members: readonly NodeView[] },
  nowMs: number,
): Pace['waits'] | undefined {
  const withoutQueueMs = (view.clock.roundTripMs ?? 0) + (view.status.lastReport?.syncMs ?? 0);
  if (withoutQueueMs > SLOW_MS && view.isUsable(nowMs)) {
    const usable = cluster.members.filter((each) => each.isUsable(nowMs));
    for (const work of KINDS) {
      const own = view.latenciesOf(work);
      const othersMs = fastestThirdMs(usable, work);
      const usualMs = own.isRecent ? Math.min(withoutQueueMs, own.quantile(0.5, 0)) : 0;
      if (usualMs > Math.max(SLOW_MS, PATIENCE_P99S * othersMs))
        return { replyMs: own.quantile(1, 0), othersMs };
    }
  }
  return view.pace.isOftenLate ? { ...view.pace.waits } : undefined;
}

/** Returns the time within which a third of the nodes nearly always reply. A node that has not been asked lately is not one of them. */
function fastestThirdMs(views: readonly NodeView[], work: WindowKind): number {
  const all = views
    .map((view) => view.latenciesOf(work))
    .map(({ isRecent, usualP99Ms }) => (isRecent ? usualP99Ms : Infinity));
  return all.toSorted((a, b) => a - b)[Math.ceil(all.length / 3) - 1] ?? Infinity;
}

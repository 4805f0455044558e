import type { NodeView } from '../cluster/node-view.ts';
import { medianMs } from '../cluster/snitch.ts';
import type { OperationEnv } from '../rpc/operation.ts';

/** A page waits for its slowest node. One that takes this much longer than twice the usual time is avoided. */
const SLOW_MS = 10;

/**
 * Assigns each vnode to one of the nodes that can list it, and empties `candidates`. It prefers nodes in the
 * coordinator's zone, and uses slow ones last. Within these groups it uses as few nodes as possible, because each
 * scans its whole key index. `turn` rotates the choice among equal nodes.
 */
export function coverWith(
  env: OperationEnv,
  candidates: Map<string, Set<number>>,
  turn: number,
): ReadonlyMap<string, ReadonlySet<number>> {
  const views = [...candidates.keys()].map((name) => env.node(name));
  const first = turn % views.length;
  const ranked = withRanks([...views.slice(first), ...views.slice(0, first)], env.nowMs);
  const assigned = new Map<string, ReadonlySet<number>>();
  while (candidates.size > 0) {
    let best = { name: '', rank: Number.POSITIVE_INFINITY, vnodes: new Set<number>() };
    for (const { name, rank } of ranked) {
      const vnodes = candidates.get(name);
      if (vnodes === undefined) continue;
      if (rank < best.rank || (rank === best.rank && vnodes.size > best.vnodes.size))
        best = { name, rank, vnodes };
    }
    assigned.set(best.name, best.vnodes);
    candidates.delete(best.name);
    for (const vnode of best.vnodes)
      for (const owner of env.preferences(vnode).owners) {
        const left = candidates.get(owner);
        left?.delete(vnode);
        if (left?.size === 0) candidates.delete(owner);
      }
  }
  return assigned;
}

const delayOf = (view: NodeView): number => Math.max(view.roundTripMs, medianMs(view, 'reads'));

/** A lower rank is better. */
function withRanks(views: readonly NodeView[], nowMs: number): readonly { name: string; rank: number }[] {
  const usualMs = views.map(delayOf).toSorted((a, b) => a - b)[(views.length - 1) >> 1] ?? 0;
  return views.map((view) => {
    const isSlow = delayOf(view) > 2 * usualMs + SLOW_MS || view.readShare.isLagging(nowMs, view.heardMs);
    return { name: view.name, rank: isSlow ? 2 : Number(view.isFar) };
  });
}

import type { NodeView } from './node-view.ts';

/** Picks the replica to try first: one that is not slow, then one in the coordinator's zone, then the vnode's preferred lead. */
export function firstChoiceOf(views: readonly NodeView[], lead: string): NodeView | undefined {
  const rank = ({ isSlow, isFar, name }: NodeView): number =>
    4 * Number(isSlow) + 2 * Number(isFar) + Number(name !== lead);
  let best: NodeView | undefined;
  for (const view of views) if (best === undefined || rank(view) < rank(best)) best = view;
  return best;
}

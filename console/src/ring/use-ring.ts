import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import type { RingLayout } from '@circlet/shared/api/cluster.ts';
import { useRef } from 'preact/hooks';
import { useSession } from '../shell/session.ts';
import { type Load, useLoad } from '../ui/load.ts';
import { compareNames, type RingState } from './ownership.ts';

export const POLL_MS = 2_000;

type Layout = Pick<RingState, 'epoch' | 'owners' | 'arrivals'>;

/** Polls the nodes. The owners of thousands of vnodes are fetched, and so drawn, only once for each epoch. */
export function useRing(): Load<RingState> {
  const { circlet, getJson } = useSession();
  const layout = useRef<Layout | undefined>(undefined);
  const load = async (signal: AbortSignal): Promise<RingState> => {
    const { epoch, replicas, unavailable } = await circlet.raw.cluster({ signal });
    if (layout.current?.epoch !== epoch)
      layout.current = layoutOf(await getJson<RingLayout>('/v1/cluster/ring', signal));
    const nodes = await circlet.raw.nodes({ signal });
    const change = await getJson<ChangeStatus>('/v1/cluster/change', signal);
    return {
      ...layout.current,
      replicas,
      change,
      unavailable: unavailable?.vnodes ?? [],
      nodes: nodes.toSorted((a, b) => compareNames(a.name, b.name)),
    };
  };
  return useLoad(load, [circlet], { everyMs: POLL_MS });
}

function layoutOf({ epoch, vnodes }: RingLayout): Layout {
  return {
    epoch,
    owners: vnodes.map(({ owners }) => owners),
    arrivals: vnodes.flatMap(({ id, pending }) => pending.map((to) => ({ vnode: id, to }))),
  };
}

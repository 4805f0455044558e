import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';

/** Lists, for each peer, those of the ring positions that both it and this node own. */
export function byOtherOwner(ring: Ring, self: string, prefixes: Iterable<number>): Map<string, number[]> {
  const lists = new Map<string, number[]>();
  for (const prefix of prefixes) {
    const owners = ring.owners(rangeOf(prefix, 0, ring.vnodes).vnode);
    if (!owners.includes(self)) continue;
    for (const owner of owners.filter((name) => name !== self)) {
      const list = lists.get(owner) ?? [];
      list.push(prefix);
      lists.set(owner, list);
    }
  }
  return lists;
}

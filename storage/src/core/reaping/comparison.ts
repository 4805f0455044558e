import { NOTHING_WHOLE, rowHash, wholeHash, xor } from '@circlet/shared/merkle/hash.ts';
import type { BusyRow, ReapTold } from '@circlet/shared/protocol/reaping.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';

/** `passed`: the vnode is empty, or a pod that does not own it holds hints or rows of it. */
export type Verdict = 'equal' | 'differ' | 'passed';

/**
 * For each vnode, whether its owners had the same rows when the round began. `told` and `busy` are by member.
 *
 * A key that never rests always has a write in flight, so its owners never agree. The comparison therefore leaves out a
 * row that every owner has written since the round began. That is safe because no owner folds such a row. The round only
 * removes its oldest closed ids, and the owners must have agreed on these.
 */
export function compareOwners(
  ring: Ring,
  told: ReadonlyMap<string, ReapTold>,
  busy: ReadonlyMap<string, readonly BusyRow[]>,
): readonly Verdict[] {
  const hinted = new Set([...told.values()].flatMap((had) => had.hinted));
  const members = Array.from(told, ([name, { roots }]) => ({
    name,
    roots: new Map(roots.map(({ vnode, hash }) => [vnode, hash])),
    busy: Map.groupBy(busy.get(name) ?? [], ({ vnode }) => vnode),
  }));
  return ring.topology.owners.map((_, vnode) => {
    const holders = members.filter(({ roots }) => roots.has(vnode));
    if (hinted.has(vnode) || holders.length === 0 || holders.some(({ name }) => !ring.isOwner(vnode, name)))
      return 'passed';
    const owners = members
      .filter(({ name }) => ring.isOwner(vnode, name))
      .map((owner) => ({
        root: owner.roots.get(vnode) ?? NOTHING_WHOLE,
        rows: new Map(owner.busy.get(vnode)?.map((row) => [row.key, row])),
      }));
    const isLeftOut = ({ key, old }: BusyRow): boolean =>
      owners.every(({ rows }) => rows.get(key)?.old === old);
    const roots = owners.map(({ root, rows }) => [...rows.values()].filter(isLeftOut).reduce(without, root));
    return new Set(roots).size === 1 ? 'equal' : 'differ';
  });
}

function without(root: string, { hash }: BusyRow): string {
  return wholeHash(xor(rowHash(0, root), rowHash(0, hash)));
}

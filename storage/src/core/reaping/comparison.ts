import { EMPTY_FULL_HASH, rowHash, fullHash, xor } from '@circlet/shared/merkle/hash.ts';
import type { BusyRow, ReapReport } from '@circlet/shared/protocol/node-node/reaping.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';

/**
 * `skipped`: the vnode is empty, a member holds a hint for it, or a member that does not own it holds rows of
 * it.
 */
export type VnodeVerdict = 'equal' | 'differ' | 'skipped';

/**
 * Decides for each vnode whether its owners had the same rows when the round began. Both maps are keyed by
 * member name.
 *
 * A hot key always has a write in flight, so its owners never agree. The comparison therefore leaves out a
 * row that every owner has written since the round began. That is safe because no owner prunes such a row in
 * full: the round only removes its oldest superseded ids, and the owners must have agreed on those.
 */
export function compareOwners(
  ring: Ring,
  reports: ReadonlyMap<string, ReapReport>,
  busy: ReadonlyMap<string, readonly BusyRow[]>,
): readonly VnodeVerdict[] {
  const hinted = new Set([...reports.values()].flatMap((report) => report.hinted));
  const members = Array.from(reports, ([name, { roots }]) => ({
    name,
    roots: new Map(roots.map(({ vnode, hash }) => [vnode, hash])),
    busy: Map.groupBy(busy.get(name) ?? [], ({ vnode }) => vnode),
  }));
  return ring.topology.owners.map((_, vnode) => {
    const reporters = members.filter(({ roots }) => roots.has(vnode));
    if (
      hinted.has(vnode) ||
      reporters.length === 0 ||
      reporters.some(({ name }) => !ring.isOwner(vnode, name))
    )
      return 'skipped';
    const owners = members
      .filter(({ name }) => ring.isOwner(vnode, name))
      .map((owner) => ({
        root: owner.roots.get(vnode) ?? EMPTY_FULL_HASH,
        rows: new Map(owner.busy.get(vnode)?.map((row) => [row.key, row])),
      }));
    const isLeftOut = ({ key, old }: BusyRow): boolean =>
      owners.every(({ rows }) => rows.get(key)?.old === old);
    const roots = owners.map(({ root, rows }) =>
      [...rows.values()].filter(isLeftOut).reduce(rootWithout, root),
    );
    return new Set(roots).size === 1 ? 'equal' : 'differ';
  });
}

function rootWithout(root: string, { hash }: BusyRow): string {
  return fullHash(xor(rowHash(0, root), rowHash(0, hash)));
}

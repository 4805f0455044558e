import type { DiskStats, TransferStats } from '@circlet/shared/api/changes.ts';
import { finishChange, switchReads, transfersOf } from '@circlet/shared/placement/change.ts';
import { isRemoved, NO_NODE, type Topology } from '@circlet/shared/ring/topology.ts';

/**
 * Estimates the transfers of a change for each pair of nodes, assuming that all vnodes of a source are
 * equally large. A new or rebuilt copy has no single source, because every owner supplies part of it.
 */
export function transferStats(
  topology: Topology,
  bytesOf: (name: string) => number | undefined,
): TransferStats[] {
  const before = ownersBefore(topology);
  const vnodeBytes = bytesOfVnodes(before, bytesOf);
  const pairs = new Map<string, TransferStats>();
  for (const { vnode, from, to } of copiesOf(topology)) {
    const sources = from === undefined ? (before[vnode] ?? []).filter((name) => name !== to) : [from];
    const bytes = sources.map((name) => vnodeBytes.get(name)).find((estimate) => estimate !== undefined);
    const key = `${to} ${from ?? ''}`;
    const pair = pairs.get(key) ?? { from: from ?? null, to, vnodes: 0, bytes: null };
    pair.vnodes++;
    if (bytes !== undefined) pair.bytes = (pair.bytes ?? 0) + bytes;
    pairs.set(key, pair);
  }
  return [...pairs]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([, { bytes, ...pair }]) => ({ ...pair, bytes: bytes === null ? null : Math.round(bytes) }));
}

/** Estimates the size of each member's data before, during and after the move that `topology` begins. */
export function diskStats(topology: Topology, bytesOf: (name: string) => number | undefined): DiskStats[] {
  const before = namesOf(topology);
  const vnodeBytes = bytesOfVnodes(before, bytesOf);
  const sizes = before.map((names) =>
    names.map((name) => vnodeBytes.get(name)).find((bytes) => bytes !== undefined),
  );
  let end = topology;
  while (end.move !== undefined) end = finishChange(switchReads(end));
  const after = namesOf(end);
  return topology.members.map(({ name: node }) => {
    const bytes = bytesOf(node);
    if (bytes === undefined || sizes.includes(undefined))
      return { node, bytes: null, peakBytes: null, afterBytes: null };
    const isNew = (vnode: number) =>
      after[vnode]?.includes(node) === true && before[vnode]?.includes(node) !== true;
    const added = sizes.reduce((sum: number, size = 0, vnode) => (isNew(vnode) ? sum + size : sum), 0);
    const given = before.filter(
      (names, vnode) => names.includes(node) && after[vnode]?.includes(node) !== true,
    );
    const dropped = given.length * (vnodeBytes.get(node) ?? 0);
    return {
      node,
      bytes,
      peakBytes: Math.round(bytes + added),
      afterBytes: Math.round(bytes + added - dropped),
    };
  });
}

interface VnodeCopy {
  readonly vnode: number;
  readonly from: string | undefined;
  readonly to: string;
}

function copiesOf(topology: Topology): readonly VnodeCopy[] {
  const refills = namesOf(topology).flatMap((names, vnode) =>
    names
      .filter((name) =>
        topology.members.some((member) => member.name === name && member.state === 'refilling'),
      )
      .map((to) => ({ vnode, from: undefined, to })),
  );
  const removed = new Set<string | undefined>(topology.members.filter(isRemoved).map(({ name }) => name));
  const moves = transfersOf(topology).map((each) =>
    removed.has(each.from) ? { ...each, from: undefined } : each,
  );
  return [...refills, ...moves];
}

/** Returns the owners of each vnode before the move. */
function ownersBefore(topology: Topology): readonly (readonly string[])[] {
  const { move, members } = topology;
  const now = namesOf(topology);
  if (move?.phase !== 'switching') return now;
  return now.map((names, vnode) =>
    names.map((name, slot) => members[move.transitionReplicas[vnode]?.[slot] ?? NO_NODE]?.name ?? name),
  );
}

function namesOf({ members, owners }: Topology): readonly (readonly string[])[] {
  return owners.map((indexes) => indexes.map((index) => members[index]?.name ?? ''));
}

function bytesOfVnodes(
  before: readonly (readonly string[])[],
  bytesOf: (name: string) => number | undefined,
): ReadonlyMap<string, number> {
  const vnodes = new Map<string, number>();
  for (const name of before.flat()) vnodes.set(name, (vnodes.get(name) ?? 0) + 1);
  return new Map(
    [...vnodes].flatMap(([name, count]) => {
      const bytes = bytesOf(name);
      return bytes === undefined ? [] : [[name, bytes / count]];
    }),
  );
}

import { must } from '../assert.ts';
import { NO_NODE, type Topology } from '../ring/topology.ts';

/** For each vnode, by slot, the index of who is to own it, or {@link NO_NODE} where it stays as it is. */
type Heirs = readonly (readonly number[])[];

/**
 * A slot that moves counts for a write when both its nodes have it (protocol.md, rule 10), so whoever dies while it is filled
 * takes all its slots out of the count. Two newcomers can have two slots of one vnode, and then the third is no majority.
 *
 * So the slots of a vnode move in waves, and a majority of N stays out of each: all who are filled can die, and writes go on.
 * With N < 3 a majority is everybody, and one slot moves at a time. Slots that are added come first and alone: nobody counts
 * them before they are owned, and from then on there are more that can stay.
 */
export function nextWave(
  heirs: Heirs,
  { owners, replicas }: Pick<Topology, 'owners' | 'replicas'>,
): { readonly transitionReplicas: Heirs; readonly later: Heirs } {
  const owned = owners[0]?.length ?? 0;
  const isGrowing = heirs.some((row) => row.length > owned);
  const majority = Math.floor(replicas / 2) + 1;
  const most = Math.max(1, owned - majority);
  const isNext = (row: readonly number[], slot: number) =>
    isGrowing ? slot >= owned : row.slice(0, slot).filter((of) => of !== NO_NODE).length < most;
  const chosen = (isWanted: boolean) =>
    heirs.map((row) => row.map((of, slot) => (isNext(row, slot) === isWanted ? of : NO_NODE)));
  const later = chosen(false);
  const isLast = later.every((row) => row.every((of) => of === NO_NODE));
  return { transitionReplicas: chosen(true), later: isLast ? [] : later };
}

/**
 * Who takes the place of whom, by slot, and then who is added: one of the same zone where there is one, so that owners who are
 * in N zones before and after are so between two waves.
 */
export function heirsOf(
  before: readonly string[],
  after: readonly string[],
  zoneOf: (name: string) => string,
): readonly (string | undefined)[] {
  const coming = after.filter((name) => !before.includes(name));
  const neighbours = new Map<string, string>();
  for (const name of before) {
    if (after.includes(name)) continue;
    const at = coming.findIndex((of) => zoneOf(of) === zoneOf(name));
    for (const neighbour of at < 0 ? [] : coming.splice(at, 1)) neighbours.set(name, neighbour);
  }
  const heirs = before.map((name) =>
    after.includes(name) ? undefined : (neighbours.get(name) ?? must(coming.shift(), 'as many come as go')),
  );
  return [...heirs, ...coming];
}

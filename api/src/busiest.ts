import type { BusyEntry, Load } from './traffic.ts';

/** The load of all the coordinators that have told theirs. */
export interface CombinedLoad extends Load {
  readonly coordinators: number;
}

/** With less load in a minute, nobody is busy enough to slow others down. */
const BUSY_LOAD = 1_500;
/** The least share of the load for which an entry is shown. */
const SHARE_MIN = 0.05;
/** Of each group, this many entries are shown for their load, and as many for their refusals. */
const SHOWN = 3;

export const LABELS: Readonly<Record<BusyEntry['kind'], string>> = {
  caller: 'caller',
  bucket: 'bucket',
  key: 'key',
  atomic_key: 'atomic key',
  lock: 'lock',
};

/** Adds up one load of each coordinator. The entries are sorted, the busiest first. */
export function combined(loads: readonly Load[]): CombinedLoad {
  const entries = new Map<string, BusyEntry>();
  for (const entry of loads.flatMap(({ busiest }) => busiest)) {
    const id = JSON.stringify([entry.kind, entry.bucket, entry.name, entry.id]);
    const { load = 0, refused = 0 } = entries.get(id) ?? {};
    entries.set(id, { ...entry, load: load + entry.load, refused: refused + entry.refused });
  }
  return {
    coordinators: loads.length,
    total: loads.reduce((sum, { total }) => sum + total, 0),
    refused: loads.reduce((sum, { refused }) => sum + refused, 0),
    busiest: [...entries.values()].toSorted((a, b) => b.load - a.load),
  };
}

/** Returns the callers, buckets and keys that an operator should see: none if the load is light and nothing is refused. */
export function notable({ total, refused, busiest }: CombinedLoad): BusyEntry[] {
  if (total < BUSY_LOAD && refused === 0) return [];
  // In a light load, a single request has a large share.
  const heavy = (entries: readonly BusyEntry[]): BusyEntry[] =>
    entries.filter(({ load }) => load >= SHARE_MIN * Math.max(total, BUSY_LOAD)).slice(0, SHOWN);
  const heavyOrRefused = (kind: BusyEntry['kind']): BusyEntry[] => {
    const entries = busiest.filter((entry) => entry.kind === kind);
    const mostRefused = entries
      .filter((entry) => entry.refused > 0)
      .toSorted((a, b) => b.refused - a.refused);
    return [...new Set([...heavy(entries), ...mostRefused.slice(0, SHOWN)])];
  };
  const keys = busiest.filter(({ bucket }) => bucket !== undefined);
  return [...heavyOrRefused('caller'), ...heavyOrRefused('bucket'), ...heavy(keys)];
}

/** Completes "through …". Nobody knows how many coordinators there are, so it says that others may be missing. */
export function coverageOf({ coordinators }: CombinedLoad): string {
  return coordinators === 1
    ? 'the one coordinator that answered'
    : `the ${coordinators} coordinators that answered`;
}

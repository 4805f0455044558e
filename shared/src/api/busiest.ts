import type { BusyEntry, Load } from './traffic.ts';

/** The load of all the coordinators that have told theirs. */
export interface CombinedLoad extends Load {
  readonly coordinators: number;
}

/** With less load in a minute, nobody is busy enough to slow others down. */
export const BUSY_LOAD = 1_500;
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

/** The last 24 characters of a word that is as long as Django's session cookie, and has not been cut yet. */
const END_OF_COOKIE = /(?<=[0-9a-z]{8})[0-9a-z]{24}(?![0-9a-z…])/g;

/** Cuts the cookie in the key of a Django session, because whoever reads it can act as the user. */
export function withoutCookie(key: string): string {
  return key.startsWith('django-cache:') ? key.replaceAll(END_OF_COOKIE, '…') : key;
}

/**
 * Adds up one load of each coordinator. The entries are sorted, the busiest first. A key can be a secret, so it is left
 * out unless it is busy.
 */
export function combined(loads: readonly Load[]): CombinedLoad {
  const entries = new Map<string, BusyEntry>();
  for (const entry of loads.flatMap(({ busiest }) => busiest)) {
    const id = JSON.stringify([entry.kind, entry.bucket, entry.name, entry.id]);
    const { load = 0, refused = 0 } = entries.get(id) ?? {};
    entries.set(id, { ...entry, load: load + entry.load, refused: refused + entry.refused });
  }
  const total = loads.reduce((sum, each) => sum + each.total, 0);
  const refused = loads.reduce((sum, each) => sum + each.refused, 0);
  const isBusy = ({ load }: BusyEntry): boolean => !isLight(total, refused) && load >= SHARE_MIN * BUSY_LOAD;
  const busiest = [...entries.values()]
    .filter((entry) => entry.bucket === undefined || isBusy(entry))
    .toSorted((a, b) => b.load - a.load);
  return { coordinators: loads.length, total, refused, busiest };
}

function isLight(total: number, refused: number): boolean {
  return total < BUSY_LOAD && refused === 0;
}

/** Returns the callers, buckets and keys that an operator should see: none if the load is light and nothing is refused. */
export function notable({ total, refused, busiest }: CombinedLoad): BusyEntry[] {
  if (isLight(total, refused)) return [];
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

/** Describes the total. Nobody knows how many coordinators there are, so it says that others may be missing. */
export function summaryOf({ coordinators, total, refused }: CombinedLoad): string {
  const through = coordinators === 1 ? 'one coordinator' : `${coordinators} coordinators`;
  const units = `${total.toLocaleString('en-US')} ${total === 1 ? 'unit' : 'units'}`;
  const refusals = refused === 0 ? '' : `, of which ${refused.toLocaleString('en-US')} got 429`;
  return `Load of the last minute through the ${through} that answered: ${units}${refusals}. A small get or put is one unit.`;
}

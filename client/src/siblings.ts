import type { Expiry, Sibling } from './types.ts';

/** Returns the siblings that are not deletes, oldest first. Ties keep the coordinator's order, which is the same for every client. */
export function liveOf(siblings: readonly Sibling[]): Sibling[] {
  return siblings
    .filter(({ deleted }) => !deleted)
    .toSorted((a, b) => Date.parse(a.lastModified ?? '') - Date.parse(b.lastModified ?? ''));
}

export function haveEqualBytes(siblings: readonly Sibling[]): boolean {
  const first = siblings[0]?.value;
  return siblings.every(
    ({ value }) => value.length === first?.length && value.every((byte, at) => byte === first[at]),
  );
}

const endOf = ({ ttlSeconds }: Sibling): number => ttlSeconds ?? Number.MAX_SAFE_INTEGER;

/** A key has a value until the last of its siblings expires. */
export function lastExpiryOf(siblings: readonly Sibling[]): Expiry {
  const last = liveOf(siblings)
    .toSorted((a, b) => endOf(a) - endOf(b))
    .at(-1);
  return { ttlSeconds: last?.ttlSeconds, expiresAt: last?.expiresAt };
}

/** A registered symbol, because an adapter may get a client from another copy of the package. */
const KEEPS_NEWEST = Symbol.for('circlet.keepsNewest');

/** Marks a merge that picks one value. It cannot mend a stale read later, so its handle never settles for one replica. */
export function keepingNewest<Merge extends object>(merge: Merge): Merge {
  return Object.assign(merge, { [KEEPS_NEWEST]: true });
}

export function combinesValues(merge: object | undefined): boolean {
  return merge !== undefined && !(KEEPS_NEWEST in merge);
}

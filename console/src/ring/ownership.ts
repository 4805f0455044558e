import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import type { NodeInfo } from '@circlet/client/index.ts';

/** For each vnode, its owners in slot order. */
export type Owners = readonly (readonly string[])[];

/** The ring and its members, as one coordinator sees them. */
export interface RingState {
  readonly epoch: number;
  readonly replicas: number;
  readonly owners: Owners;
  readonly nodes: readonly NodeInfo[];
  /** The replicas that future owners are fetching now. */
  readonly arrivals: readonly Arrival[];
  readonly change: ChangeStatus;
  /** The vnodes that lack a quorum. */
  readonly unavailable: readonly number[];
}

/** A replica of a vnode that goes to a new owner. */
export interface Arrival {
  readonly vnode: number;
  readonly to: string;
}

/** Puts storage-2 before storage-10. */
export const compareNames = (a: string, b: string): number => a.localeCompare(b, 'en', { numeric: true });

/** The owners and the nodes come from separate requests, so they can also straddle the end of a change. */
export function isChanging({ epoch, change }: RingState): boolean {
  return change.phase !== null || change.epoch !== epoch;
}

export interface Slot {
  readonly vnode: number;
  readonly slot: number;
}

/** Returns the slots of each node that has any, in the order of the vnodes. */
export function slotsByNode(owners: Owners): ReadonlyMap<string, readonly Slot[]> {
  const all = owners.flatMap((names, vnode) => names.map((name, slot) => ({ name, vnode, slot })));
  return Map.groupBy(all, ({ name }) => name);
}

/** Returns how far round the ring a position is, from 0 to 1. */
export const turnOf = (position: string): number => Number.parseInt(position.slice(0, 8), 16) / 2 ** 32;

export const formatShare = (part: number, whole: number): string => `${((100 * part) / whole).toFixed(1)}%`;

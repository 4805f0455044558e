import type { Actor } from '../causality/dot.ts';

/** A ballot among those of one epoch. Messages carry this form, because a request runs within one epoch. */
export interface Bid {
  readonly round: number;
  /** The actor of the lead's dots. No two leads share one, so no two share a ballot. */
  readonly actor: Actor;
}

/** A Paxos ballot of one atomic key (rule 26). */
export interface Ballot extends Bid {
  /** False for a row restored from an earlier generation of the cluster, which counted its own epochs. */
  readonly isOfThisGeneration: boolean;
  readonly epoch: number;
}

/**
 * The epoch ranks before the round, because rounds restart at 1 when a key is created again after reaping. A
 * replica that still has the old row must not win with its higher round.
 */
export function compareBallots(a: Ballot, b: Ballot): number {
  return (
    Number(a.isOfThisGeneration) - Number(b.isOfThisGeneration) || a.epoch - b.epoch || compareBids(a, b)
  );
}

export function compareBids(a: Bid, b: Bid): number {
  return a.round - b.round || (a.actor === b.actor ? 0 : a.actor < b.actor ? -1 : 1);
}

export function higherBid(a: Bid | undefined, b: Bid | undefined): Bid | undefined {
  return a === undefined || (b !== undefined && compareBids(b, a) > 0) ? b : a;
}

/** Returns the name of the node that made the bid. */
export function bidderOf({ actor }: Bid): string {
  return actor.slice(0, actor.indexOf('.'));
}

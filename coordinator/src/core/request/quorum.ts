import type { Quorum } from '../client.ts';

/** Whether a quorum is met. This file only counts; the read and write operations decide what to respond. */
export type Verdict =
  | { readonly kind: 'met' }
  | { readonly kind: 'pending' }
  | ({ readonly kind: 'impossible' } & Shortfall);

/** How far a quorum fell short, as reported to the client. */
export interface Shortfall {
  readonly need: number;
  readonly got: number;
  readonly from: 'any' | 'owners';
}

/** The distinct owners and other replicas that count so far, and (`Open`) how many more still can. */
export interface Tally {
  readonly owners: number;
  readonly others: number;
  readonly ownersOpen: number;
  readonly othersOpen: number;
}

const MET: Verdict = { kind: 'met' };
const PENDING: Verdict = { kind: 'pending' };

export function writeVerdict({ w, pw, sloppy }: Quorum, tally: Tally): Verdict {
  return verdict(w, pw, sloppy, tally);
}

export function readVerdict({ r, pr, sloppy }: Quorum, tally: Tally): Verdict {
  return verdict(r, pr, sloppy, tally);
}

function verdict(any: number, owners: number, sloppy: boolean, tally: Tally): Verdict {
  const got = tally.owners + (sloppy ? tally.others : 0);
  const open = tally.ownersOpen + (sloppy ? tally.othersOpen : 0);
  if (tally.owners + tally.ownersOpen < owners) {
    return { kind: 'impossible', need: owners, got: tally.owners, from: 'owners' };
  }
  if (got + open < any) {
    return { kind: 'impossible', need: any, got, from: sloppy ? 'any' : 'owners' };
  }
  return got >= any && tally.owners >= owners ? MET : PENDING;
}

/**
 * Returns the shortfall of a failed write. It counts acknowledged copies once the write `isSent`, and
 * available replicas before.
 */
export function shortfall(
  { w, pw, sloppy }: Quorum,
  tally: Tally,
  isSent: boolean,
  from: Shortfall['from'],
): Shortfall {
  const owners = tally.owners + (isSent ? 0 : tally.ownersOpen);
  const others = tally.others + (isSent ? 0 : tally.othersOpen);
  if (from === 'owners' || !sloppy || (owners + others >= w && owners < pw)) {
    return { need: sloppy ? pw : Math.max(w, pw), got: owners, from: 'owners' };
  }
  return { need: w, got: owners + others, from: 'any' };
}

import { majorityOf } from '@circlet/shared/ring/too-few-members.ts';
import { downAfterFor } from '../cluster/absence.ts';
import type { Quorum, QuorumLevel, QuorumLevels } from '../client.ts';

/** Whether a quorum is met. This file only counts; the read and write operations decide what to respond. */
export type QuorumVerdict =
  { readonly kind: 'met' } | { readonly kind: 'pending' } | ({ readonly kind: 'impossible' } & Shortfall);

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

const MET: QuorumVerdict = { kind: 'met' };
const PENDING: QuorumVerdict = { kind: 'pending' };

/** Returns a count under another N. A plain number stays, but never exceeds N. */
export function countFor(count: number, level: QuorumLevel | undefined, replicas: number): number {
  if (level === undefined) return Math.min(count, replicas);
  return level === 'all' ? replicas : majorityOf(replicas);
}

/** Returns what the quorum means under this N. Usually that is the same object. */
export function quorumFor(quorum: Quorum, replicas: number): Quorum {
  const { levels } = quorum;
  const r = countFor(quorum.r, levels?.r, replicas);
  const w = countFor(quorum.w, levels?.w, replicas);
  const pr = countFor(quorum.pr, levels?.pr, replicas);
  const pw = countFor(quorum.pw, levels?.pw, replicas);
  const isSame = r === quorum.r && w === quorum.w && pr === quorum.pr && pw === quorum.pw;
  return isSame ? quorum : { ...quorum, r, w, pr, pw };
}

/** Returns the quorum that counts a majority of the owners and nothing else. */
export function majorityOfOwners(replicas: number, timeoutMs: number): Quorum {
  const w = majorityOf(replicas);
  return { r: w, withoutOwners: 'fail', w, pr: w, pw: w, sloppy: false, timeoutMs, levels: MAJORITIES };
}

const MAJORITIES: QuorumLevels = { r: 'quorum', w: 'quorum', pr: 'quorum', pw: 'quorum' };

/** Returns the quorum in which all R replies must come from owners. */
export function fromOwners(quorum: Quorum): Quorum {
  const { r, pr, levels } = quorum;
  const level = pr > r ? levels?.pr : pr < r || levels?.r === 'all' ? levels?.r : (levels?.pr ?? levels?.r);
  return { ...quorum, withoutOwners: 'fail', pr: Math.max(pr, r), levels: { ...levels, pr: level } };
}

/**
 * Returns the quorum for a read that finds what a put should replace. It asks a majority even if R is lower. It does
 * without owners that are down, unless the client has asked for a strict quorum or named R.
 */
export function beforeOverwrite(quorum: Quorum, replicas: number): Quorum {
  const { pr, levels } = quorum.withoutOwners === 'fail' ? fromOwners(quorum) : quorum;
  const majority = majorityOf(replicas);
  return {
    ...quorum,
    r: Math.max(quorum.r, majority),
    pr,
    sloppy: true,
    withoutOwners: 'proceed',
    levels: { r: quorum.r > majority ? levels?.r : 'quorum', pr: levels?.pr },
  };
}

/** Returns how long an owner must have been absent before the request goes on without it (rule 44). */
export function downAfterOf({ downAfterMs, timeoutMs }: Pick<Quorum, 'downAfterMs' | 'timeoutMs'>): number {
  return downAfterMs ?? downAfterFor(timeoutMs);
}

/** Returns the quorum for a part of a request. It takes no owner for down sooner than the whole request would. */
export function withTimeout(quorum: Quorum, timeoutMs: number): Quorum {
  return { ...quorum, downAfterMs: downAfterOf(quorum), timeoutMs };
}

/** Returns how many of R or W must be owners until those are down: enough for reads and writes to overlap. */
export function ownersAwaited(count: number, replicas: number): number {
  return Math.min(count, majorityOf(replicas));
}

export function writeVerdict({ w, pw, sloppy }: Quorum, tally: Tally): QuorumVerdict {
  return verdict(w, pw, sloppy, tally);
}

export function readVerdict({ r, pr, sloppy }: Quorum, tally: Tally): QuorumVerdict {
  return verdict(r, pr, sloppy, tally);
}

function verdict(any: number, owners: number, sloppy: boolean, tally: Tally): QuorumVerdict {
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

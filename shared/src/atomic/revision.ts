/** The revision of an atomic key, in two parts that each fit a number. Clients see `epoch * 2^40 + count`. */
export interface Revision {
  readonly epoch: number;
  readonly count: number;
}

export const NO_REVISION: Revision = { epoch: 0, count: 0 };

/** 2026-12-01. Revisions stay below 2^63 until 2042, and below 2^64 until 2056. */
const FIRST_MINUTE_MS = 1_796_083_200_000;
/** Leaves half of each epoch's counts for changes. */
const COUNTS_PER_MS = 2 ** 23;
/** If the epoch is more than a day ahead, the clock is taken to be wrong. */
const MINUTES_AHEAD_MAX = 1_440;

/** The clock, in the epochs from which a restored cluster starts. */
export const minuteOf = (wallMs: number): number => Math.floor((wallMs - FIRST_MINUTE_MS) / 60_000);

/** Returns whether the clock has yet to reach an epoch, as in the first minutes or hours after a restore. */
export function isAheadOfClock(epoch: number, wallMs: number): boolean {
  const minute = minuteOf(wallMs);
  return minute > 0 && minute < epoch && epoch <= minute + MINUTES_AHEAD_MAX;
}

/**
 * Returns the least revision for a change, which is normally epoch * 2^40. A reap round removes only rows whose revision
 * is below its own epoch's, so revisions grow even when the previous one is no longer known.
 *
 * While the epoch is ahead of the clock, revisions follow the clock instead. No cluster then issues a revision from the
 * future, so the next restore, which cannot know how far this cluster came, starts above them all (rule 30).
 */
export function leastRevision(epoch: number, lastReapEpoch: number, wallMs: number): Revision {
  if (!isAheadOfClock(epoch, wallMs) || minuteOf(wallMs) < lastReapEpoch) return { epoch, count: 0 };
  return { epoch: minuteOf(wallMs), count: Math.floor(wallMs % 60_000) * COUNTS_PER_MS };
}

/** Returns max(previous + 1, least). */
export function nextRevision(previous: Revision, least: Revision): Revision {
  const isBelow = (previous.epoch - least.epoch || previous.count - least.count) < 0;
  return isBelow ? least : { epoch: previous.epoch, count: previous.count + 1 };
}

export function revisionNumber({ epoch, count }: Revision): bigint {
  return (BigInt(epoch) << 40n) + BigInt(count);
}

export function revisionOfNumber(number: bigint): Revision {
  return { epoch: Number(number >> 40n), count: Number(BigInt.asUintN(40, number)) };
}

export function higherRevision(a: Revision, b: Revision): Revision {
  return revisionNumber(a) > revisionNumber(b) ? a : b;
}

import type { Blame } from '../../checks/key-ledger.ts';

/** A write over HTTP, with all its attempts. Times are those of the world. */
export interface HttpWrite {
  /** Its value too. */
  readonly name: string;
  readonly isDelete: boolean;
  /** Infinite for a value that stays. */
  readonly ttlMs: number;
  readonly beganMs: number;
  /** When its last attempt ended; infinite while one may still take effect. */
  endedMs: number;
  outcome: 'none' | 'unknown' | 'ok';
  /** Every attempt knew the bucket's properties, */
  knewBuckets: boolean;
  /** and could read the key. */
  couldRead: boolean;
}

/** A read that was answered 200, 300 or 404. */
export interface HttpRead {
  readonly name: string;
  readonly beganMs: number;
  readonly endedMs: number;
  readonly values: readonly string[];
  /** It reached a majority of the owners while no hints were held, so it met every acknowledged write. */
  readonly isSure: boolean;
}

/** What clients wrote to one key over HTTP, and what the bucket's properties promise about reading it. */
export class KeyHistory {
  readonly writes: HttpWrite[] = [];
  private readonly blame: Blame;
  /** How far apart two clocks can be; infinite when they are too wrong for any claim about expiry. */
  private readonly skewMs: number;

  constructor(name: string, skewMs: number, blame: Blame) {
    this.skewMs = skewMs;
    this.blame = (invariant, what) => blame(invariant, `${name}: ${what}`);
  }

  /** An `lww` read is one value, and never one that a later write has beaten, whatever the clocks have done. */
  lastWins(read: HttpRead): void {
    if (read.values.length > 1)
      this.blame('bucket', `${read.name} has several values where the last write wins`);
    if (!read.isSure) return;
    const done = this.writes.filter(({ outcome, endedMs }) => outcome === 'ok' && endedMs <= read.beganMs);
    // A write that could not read goes by its clock alone, and may replace a winner without beating what that had beaten.
    const blindUntilMs = Math.max(0, ...this.writes.filter(isBlind).map(({ endedMs }) => endedMs));
    const winners = done.filter(({ beganMs }) => beganMs > blindUntilMs);
    const isBeaten = ({ outcome, endedMs }: HttpWrite): boolean =>
      outcome === 'ok' && winners.some(({ beganMs }) => endedMs <= beganMs);
    const possible = this.writes.filter((write) => write.outcome !== 'none' && !isBeaten(write));
    const [value] = read.values;
    if (value !== undefined && !possible.some(({ name }) => name === value))
      this.blame('bucket', `${read.name} returned ${value}, which a later write had beaten`);
    if (
      value === undefined &&
      done.length > 0 &&
      !possible.some((write) => write.isDelete || this.mayHaveExpired(write, read))
    )
      this.blame('bucket', `${read.name} found nothing, and the last write was a put`);
  }

  /** Where blind puts keep their siblings, each that began after `sinceMs` is read until it expires. */
  keepsAll(read: HttpRead, sinceMs: number): void {
    if (!read.isSure) return;
    for (const write of this.writes) {
      const isDue = write.outcome === 'ok' && write.beganMs > sinceMs && write.endedMs < read.beganMs;
      if (isDue && !this.mayHaveExpired(write, read) && !read.values.includes(write.name))
        this.blame('bucket', `${read.name} lacks ${write.name}, which no write had seen`);
    }
  }

  showsNothingExpired(read: HttpRead): void {
    for (const write of this.writes)
      if (read.values.includes(write.name) && this.hasExpired(write, read.beganMs))
        this.blame('bucket', `${read.name} returned ${write.name}, which has expired`);
  }

  /** A put was refused as one sibling too many. */
  wasFull(refused: HttpWrite, siblingsMax: number): void {
    const counts = (write: HttpWrite): boolean =>
      write !== refused && write.outcome !== 'none' && !this.hasExpired(write, refused.beganMs);
    const live = this.writes.filter(counts).length;
    if (live < siblingsMax)
      this.blame('bucket', `${refused.name} is one sibling too many beside ${live} live values`);
  }

  private hasExpired({ knewBuckets, endedMs, ttlMs }: HttpWrite, atMs: number): boolean {
    // The time of an `lww` write may be moved ahead by the skew, and by a millisecond for each write before it.
    return knewBuckets && endedMs + ttlMs + 2 * this.skewMs + this.writes.length < atMs;
  }

  private mayHaveExpired({ beganMs, ttlMs }: HttpWrite, { endedMs }: HttpRead): boolean {
    return Number.isFinite(ttlMs) && beganMs + ttlMs - this.skewMs <= endedMs;
  }
}

function isBlind({ outcome, knewBuckets, couldRead }: HttpWrite): boolean {
  return outcome !== 'none' && !(knewBuckets && couldRead);
}

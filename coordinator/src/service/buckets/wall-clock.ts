import type { ClusterView } from '../port.ts';
import { type Problem, Refused } from '../problems.ts';

/**
 * A coordinator whose clock is certainly further off than this takes no writes of `lww` buckets, and counts TTLs by the
 * clocks of the storage pods. Of two concurrent writes, the one with the later clock wins, however wrong that clock is.
 */
export const CLOCK_OFF_MS_MAX = 500;

export interface WallClockOptions {
  readonly view: ClusterView;
  readonly wallClockMs: () => number;
  readonly monotonicMs: () => number;
}

/** How far this clock is ahead of another. The truth lies within `errorMs` of `offsetMs`. */
interface Comparison {
  readonly offsetMs: number;
  readonly errorMs: number;
}

/**
 * The wall clock of this coordinator, checked against those of the storage pods. A slow echo only widens the error of a
 * measurement, and the clock counts as off only beyond that error: delay is never taken for skew.
 */
export class WallClock {
  private readonly options: WallClockOptions;
  private comparedMs = Number.NEGATIVE_INFINITY;
  /** This wall clock minus the monotonic one, at that comparison. */
  private ownZeroMs = 0;
  /** The same of the storage pods' median wall clock, while this one is off. */
  private theirZeroMs: number | undefined;

  constructor(options: WallClockOptions) {
    this.options = options;
  }

  /** Milliseconds by which it is ahead of the median of the storage pods; undefined while none is heard. */
  get offsetMs(): number | undefined {
    return medianOf(this.comparisons());
  }

  /** Milliseconds since 1970: by this clock, or by those of the storage pods while it is off. */
  get nowMs(): number {
    const [wallMs, monoMs] = [this.options.wallClockMs(), this.options.monotonicMs()];
    const hasStepped = Math.abs(wallMs - monoMs - this.ownZeroMs) > STEP_MS;
    if (hasStepped || monoMs - this.comparedMs >= COMPARE_MS) {
      const comparisons = this.comparisons();
      const offsetMs = medianOf(comparisons);
      this.comparedMs = monoMs;
      this.ownZeroMs = wallMs - monoMs;
      // While no pod is heard, the last verdict stands.
      if (offsetMs !== undefined)
        this.theirZeroMs = isOff(comparisons) ? this.ownZeroMs - offsetMs : undefined;
    }
    return this.theirZeroMs === undefined ? wallMs : this.theirZeroMs + monoMs;
  }

  /** Throws Refused when it is off: the write is not sent. */
  check(): void {
    if (isOff(this.comparisons())) throw new Refused(CLOCK_OFF);
  }

  private comparisons(): readonly Comparison[] {
    const { view, wallClockMs, monotonicMs } = this.options;
    // A pause of this process between the readings is part of the error too.
    const [beforeMs, wallMs, afterMs] = [monotonicMs(), wallClockMs(), monotonicMs()];
    const zeroMs = wallMs - (beforeMs + afterMs) / 2;
    return (view.ring?.topology.members ?? []).flatMap(({ name }) => {
      const { reachable, wallClock } = view.node(name);
      if (!reachable || wallClock === undefined) return [];
      return [
        { offsetMs: zeroMs - wallClock.offsetMs, errorMs: wallClock.errorMs + (afterMs - beforeMs) / 2 },
      ];
    });
  }
}

function medianOf(comparisons: readonly Comparison[]): number | undefined {
  return comparisons.map(({ offsetMs }) => offsetMs).toSorted((a, b) => a - b)[comparisons.length >> 1];
}

/** Whether this clock is certainly ahead of most of the others, or certainly behind most of them. */
function isOff(comparisons: readonly Comparison[]): boolean {
  const beyond = (sign: 1 | -1): number =>
    comparisons.filter(({ offsetMs, errorMs }) => sign * offsetMs - errorMs > CLOCK_OFF_MS_MAX).length;
  return 2 * Math.max(beyond(1), beyond(-1)) > comparisons.length;
}

/** Every request asks for the time, so clocks are compared only this often, and when this one was set. */
const COMPARE_MS = 1_000;
const STEP_MS = 50;

const CLOCK_OFF: Problem = {
  code: 'clock_off',
  detail: `The clock of this coordinator is more than ${CLOCK_OFF_MS_MAX} ms off those of the storage pods, and in this bucket the last write wins. Nothing was sent: ask another coordinator, and have this one's clock set.`,
  outcome: 'none',
  retryAfterMs: 1_000,
};

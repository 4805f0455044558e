import type { ClusterView } from '../port.ts';
import { type Problem, Refused } from '../problems.ts';

/**
 * A coordinator whose clock is certainly skewed by more than this rejects writes to `lww` buckets, and
 * measures TTLs by the storage pods' clocks. Of two concurrent writes, the later timestamp wins, however
 * wrong it is.
 */
export const CLOCK_OFF_MS_MAX = 500;

export interface WallClockOptions {
  readonly view: ClusterView;
  readonly wallClockMs: () => number;
  readonly monotonicMs: () => number;
}

/** How far this clock is ahead of another. The true offset is within `errorMs` of `offsetMs`. */
interface Comparison {
  readonly offsetMs: number;
  readonly errorMs: number;
}

/**
 * This coordinator's wall clock, checked against the storage pods' clocks. A slow heartbeat only widens the
 * error of a measurement, and the clock counts as off only beyond that error, so delay is never mistaken for
 * skew.
 */
export class WallClock {
  private readonly options: WallClockOptions;
  private comparedMs = Number.NEGATIVE_INFINITY;
  /** This wall clock minus the monotonic clock, at the last comparison. */
  private ownZeroMs = 0;
  /** The storage pods' median wall clock minus the monotonic clock. Set only while this clock is off. */
  private medianZeroMs: number | undefined;

  constructor(options: WallClockOptions) {
    this.options = options;
  }

  /** How far this clock is ahead of the storage pods' median. Undefined while no pod is reachable. */
  get offsetMs(): number | undefined {
    return medianOf(this.comparisons());
  }

  /**
   * Milliseconds since the Unix epoch: by this clock, or by the storage pods' clocks while this one is off.
   */
  get nowMs(): number {
    const wallMs = this.options.wallClockMs();
    const monoMs = this.options.monotonicMs();
    const hasJumped = Math.abs(wallMs - monoMs - this.ownZeroMs) > JUMP_MS;
    if (hasJumped || monoMs - this.comparedMs >= COMPARE_MS) {
      const comparisons = this.comparisons();
      const offsetMs = medianOf(comparisons);
      this.comparedMs = monoMs;
      this.ownZeroMs = wallMs - monoMs;
      // While no pod is reachable, the last result stays in force.
      if (offsetMs !== undefined)
        this.medianZeroMs = isOff(comparisons) ? this.ownZeroMs - offsetMs : undefined;
    }
    return this.medianZeroMs === undefined ? wallMs : this.medianZeroMs + monoMs;
  }

  /** Throws Refused if this clock is off, so that the write is not sent. */
  check(): void {
    if (isOff(this.comparisons())) throw new Refused(CLOCK_OFF);
  }

  private comparisons(): readonly Comparison[] {
    const { view, wallClockMs, monotonicMs } = this.options;
    // A pause of this process between the clock readings adds to the error.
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

/** Returns whether this clock is certainly ahead of most of the others, or certainly behind most of them. */
function isOff(comparisons: readonly Comparison[]): boolean {
  const beyond = (sign: 1 | -1): number =>
    comparisons.filter(({ offsetMs, errorMs }) => sign * offsetMs - errorMs > CLOCK_OFF_MS_MAX).length;
  return 2 * Math.max(beyond(1), beyond(-1)) > comparisons.length;
}

/** Every request reads the time, so clocks are compared only this often, and whenever this clock jumps. */
const COMPARE_MS = 1_000;
const JUMP_MS = 50;

const CLOCK_OFF: Problem = {
  code: 'clock_off',
  detail: `This coordinator's clock differs from the storage pods' clocks by more than ${CLOCK_OFF_MS_MAX} ms, and in this bucket the last write wins. Nothing was sent. Use another coordinator, and correct this one's clock.`,
  outcome: 'none',
  retryAfterMs: 1_000,
};

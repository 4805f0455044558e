import type { Offset } from '../../core/cluster/clock-offset.ts';
import type { ClusterView } from '../port.ts';
import { type Problem, Refused } from '../problems.ts';

/**
 * A coordinator whose clock is certainly skewed by more than this rejects writes to `lww` buckets, and
 * measures TTLs by the storage nodes' clocks. Of two concurrent writes, the later timestamp wins, however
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
 * This coordinator's wall clock, checked against the storage nodes' clocks. A slow heartbeat only widens the
 * error of a measurement, and the clock counts as off only beyond that error, so delay is never mistaken for
 * skew.
 */
export class WallClock {
  private readonly options: WallClockOptions;
  private comparedMs = Number.NEGATIVE_INFINITY;
  /** This wall clock minus the monotonic clock, at the last comparison. */
  private ownZeroMs = 0;
  /** The storage nodes' median wall clock minus the monotonic clock. Set only while this clock is off. */
  private medianZeroMs: number | undefined;
  /** The pods' clocks at the last conclusive comparison. They count from the monotonic clock, so they outlast an outage. */
  private conclusive: readonly Offset[] | undefined;

  constructor(options: WallClockOptions) {
    this.options = options;
  }

  /** How far this clock is ahead of the storage nodes' median. Undefined while no pod is reachable. */
  get offsetMs(): number | undefined {
    return medianOf(this.compare(this.podClocks('reachable')));
  }

  /**
   * Milliseconds since the Unix epoch: by this clock, or by the storage nodes' clocks while this one is off.
   * Undefined until it is known which of the two holds. No request may run before that, because expiry and
   * the time of a write cannot be taken back.
   */
  get nowMs(): number | undefined {
    const wallMs = this.options.wallClockMs();
    const monoMs = this.options.monotonicMs();
    const hasJumped = Math.abs(wallMs - monoMs - this.ownZeroMs) > JUMP_MS;
    if (hasJumped || monoMs - this.comparedMs >= COMPARE_MS || this.conclusive === undefined) {
      const reference = this.reference();
      if (reference === undefined) return undefined;
      const comparisons = this.compare(reference);
      const offsetMs = medianOf(comparisons);
      this.comparedMs = monoMs;
      this.ownZeroMs = wallMs - monoMs;
      this.medianZeroMs =
        offsetMs !== undefined && isOff(comparisons) ? this.ownZeroMs - offsetMs : undefined;
    }
    return this.medianZeroMs === undefined ? wallMs : this.medianZeroMs + monoMs;
  }

  /** Throws Refused if this clock is off, so that the write is not sent. */
  check(): void {
    if (isOff(this.compare(this.reference() ?? []))) throw new Refused(CLOCK_OFF);
  }

  /**
   * Returns the clocks by which to judge this one. The first pods to answer do not suffice, because theirs may
   * be the wrong ones. Once the coordinator has stopped waiting for the others, they must do.
   */
  private reference(): readonly Offset[] | undefined {
    const reachable = this.podClocks('reachable');
    const clocks = this.isConclusive(reachable) ? reachable : this.podClocks('measured');
    if (this.isConclusive(clocks)) this.conclusive = clocks;
    return this.conclusive ?? (this.options.view.isSettled ? clocks : undefined);
  }

  /** Returns whether the clocks of the other members could not change the verdict. */
  private isConclusive(clocks: readonly Offset[]): boolean {
    const members = this.options.view.ring?.topology.members.length ?? 0;
    const against = dissentOf(this.compare(clocks));
    const unheard = members - clocks.length;
    return clocks.length > 0 && (2 * against > members || 2 * (against + unheard) <= members);
  }

  private podClocks(which: 'reachable' | 'measured'): readonly Offset[] {
    const { view } = this.options;
    return (view.ring?.topology.members ?? []).flatMap(({ name }) => {
      const { reachable, wallClock } = view.node(name);
      return wallClock !== undefined && (reachable || which === 'measured') ? [wallClock] : [];
    });
  }

  private compare(clocks: readonly Offset[]): readonly Comparison[] {
    const { wallClockMs, monotonicMs } = this.options;
    // A pause of this process between the clock readings adds to the error.
    const [beforeMs, wallMs, afterMs] = [monotonicMs(), wallClockMs(), monotonicMs()];
    const zeroMs = wallMs - (beforeMs + afterMs) / 2;
    return clocks.map(({ offsetMs, errorMs }) => ({
      offsetMs: zeroMs - offsetMs,
      errorMs: errorMs + (afterMs - beforeMs) / 2,
    }));
  }
}

function medianOf(comparisons: readonly Comparison[]): number | undefined {
  return comparisons.map(({ offsetMs }) => offsetMs).toSorted((a, b) => a - b)[comparisons.length >> 1];
}

/** Returns whether this clock is certainly ahead of most of the others, or certainly behind most of them. */
function isOff(comparisons: readonly Comparison[]): boolean {
  return 2 * dissentOf(comparisons) > comparisons.length;
}

/** Returns the number of clocks that this one is certainly ahead of, or certainly behind, whichever is more. */
function dissentOf(comparisons: readonly Comparison[]): number {
  const beyond = (sign: 1 | -1): number =>
    comparisons.filter(({ offsetMs, errorMs }) => sign * offsetMs - errorMs > CLOCK_OFF_MS_MAX).length;
  return Math.max(beyond(1), beyond(-1));
}

/** Every request reads the time, so clocks are compared only this often, and whenever this clock jumps. */
const COMPARE_MS = 1_000;
const JUMP_MS = 50;

const CLOCK_OFF: Problem = {
  code: 'clock_off',
  detail: `This coordinator's clock differs from the storage nodes' clocks by more than ${CLOCK_OFF_MS_MAX} ms, and in this bucket the last write wins. Nothing was sent. Use another coordinator, and correct this one's clock.`,
  outcome: 'none',
  retryAfterMs: 1_000,
};

import type { Traffic } from '@circlet/shared/api/traffic.ts';
import { DURATIONS, Histogram } from '@circlet/shared/histogram.ts';
import { type OperationName, outcomeOfStatus } from './request-metrics.ts';

const INTERVAL_MS = 10_000;
const INTERVALS_KEPT = 90;

type Outcome = Traffic['requests'][number]['outcome'];

interface Interval {
  /** The number of intervals between 1970 and this one. */
  readonly index: number;
  readonly durations: Map<OperationName, Map<Outcome, Histogram>>;
}

/**
 * The durations of the last 15 minutes' requests, for a console that opens after they happened. Intervals follow
 * the wall clock, so that those of several coordinators can be added.
 */
export class LatencyHistory {
  /** A ring buffer. A request overwrites the interval in its slot, so no timer is needed. */
  private readonly slots = new Array<Interval | undefined>(INTERVALS_KEPT).fill(undefined);
  private readonly wallClockMs: () => number;
  private readonly startedMs: number;

  constructor(wallClockMs: () => number) {
    this.wallClockMs = wallClockMs;
    this.startedMs = wallClockMs();
  }

  record(operation: OperationName, status: number, seconds: number): void {
    const index = Math.floor(this.wallClockMs() / INTERVAL_MS);
    let interval = this.slots[index % INTERVALS_KEPT];
    if (interval?.index !== index)
      this.slots[index % INTERVALS_KEPT] = interval = { index, durations: new Map() };
    const outcomes = interval.durations.getOrInsertComputed(operation, () => new Map());
    const outcome = outcomeOfStatus(status);
    const histogram = outcomes.getOrInsertComputed(outcome, () => new Histogram(DURATIONS));
    histogram.add(seconds);
  }

  history(): Traffic['history'] {
    const nowMs = this.wallClockMs();
    const last = Math.floor(nowMs / INTERVAL_MS);
    const first = last - INTERVALS_KEPT + 1;
    const intervals = this.slots
      .filter((each): each is Interval => each !== undefined && each.index >= first && each.index <= last)
      .toSorted((a, b) => a.index - b.index)
      .map(({ index, durations }) => ({
        start: isoOf(index * INTERVAL_MS),
        requests: [...durations].flatMap(([operation, outcomes]) =>
          Array.from(outcomes, ([outcome, { counts }]) => ({ operation, outcome, counts: [...counts] })),
        ),
      }));
    // The clock may have been set back since the start.
    const fromMs = Math.max(first * INTERVAL_MS, this.startedMs > nowMs ? 0 : this.startedMs);
    return { from: isoOf(fromMs), until: isoOf(nowMs), intervalMs: INTERVAL_MS, intervals };
  }
}

const isoOf = (ms: number): string => new Date(ms).toISOString();

import { DURATIONS, Histogram } from '@circlet/shared/histogram.ts';

/**
 * A sliding window of one node's latencies, in milliseconds. Its quantiles decide when the node counts as slow.
 *
 * Under light traffic, the last 256 samples can span minutes, and would describe a node as it no longer is. So samples also
 * leave with age, except for the fewest that a quantile needs.
 */
export class Latencies {
  /** All samples since the start, in seconds, for metrics. */
  readonly histogram = new Histogram(DURATIONS);
  private readonly samples = new Float64Array(SAMPLES);
  private count = 0;
  /** The `count` at the last call of {@link age}, and at the one before. */
  private countAtAging = 0;
  private oldCount = 0;
  private sorted = new Float64Array(0);
  private sortedAtCount = 0;

  add(ms: number): void {
    this.samples[this.count++ % SAMPLES] = ms;
    this.histogram.add(ms / 1000);
  }

  /** Call every {@link AGING_MS}. The samples from before the previous call become old. */
  age(): void {
    this.oldCount = this.countAtAging;
    this.countAtAging = this.count;
    this.sortedAtCount = 0;
  }

  /** Whether any sample is not old. */
  get isRecent(): boolean {
    return this.count > this.oldCount;
  }

  /** Returns the q-quantile of the recent samples, or `assumedMs` while there are too few. */
  quantile(q: number, assumedMs: number): number {
    if (this.count < SAMPLES_MIN) return assumedMs;
    // Sorting on every call would cost more than a request does, so it waits until a quarter of the samples are new.
    if (4 * (this.count - this.sortedAtCount) >= this.sorted.length) this.sort();
    return this.sorted[Math.min(this.sorted.length - 1, Math.floor(q * this.sorted.length))] ?? assumedMs;
  }

  /** The p99, within a bound. A longer one comes from one stall, and says nothing about the node's usual replies. */
  get usualP99Ms(): number {
    return Math.min(this.quantile(0.99, Infinity), P99_P90S_MAX * this.quantile(0.9, Infinity));
  }

  private sort(): void {
    const { count, samples } = this;
    const length = Math.min(SAMPLES, Math.max(SAMPLES_MIN, count - this.oldCount));
    const newest = new Float64Array(length);
    for (let i = 0; i < length; i++) newest[i] = samples[(count - 1 - i) % SAMPLES] ?? 0;
    this.sorted = newest.toSorted();
    this.sortedAtCount = count;
  }
}

/** A sample becomes old after one to two of these, which is before the lateness that it stands for has faded (`pace.ts`). */
export const AGING_MS = 4_000;
/** Enough for a p99 with two samples beyond it; the p99.9 is then the worst one seen. */
const SAMPLES = 256;
const SAMPLES_MIN = 16;
const P99_P90S_MAX = 5;

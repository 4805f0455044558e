import { DURATIONS, Histogram } from '@circlet/shared/histogram.ts';

/**
 * A sliding window of one node's latencies, in milliseconds. Its quantiles decide when the node counts as
 * slow.
 */
export class Latencies {
  /** All samples since the start, in seconds, for metrics. */
  readonly histogram = new Histogram(DURATIONS);
  private readonly samples = new Float64Array(SAMPLES);
  private count = 0;
  private fresh = 0;
  private sorted = new Float64Array(0);

  add(ms: number): void {
    this.samples[this.count++ % SAMPLES] = ms;
    this.fresh++;
    this.histogram.add(ms / 1000);
  }

  /** Returns the q-quantile of the recent samples, or `assumedMs` while there are too few. */
  quantile(q: number, assumedMs: number): number {
    if (this.count < SAMPLES_MIN) return assumedMs;
    // Sorting on every call would cost more than a request does, and quantiles change slowly.
    if (this.sorted.length === 0 || this.fresh >= RESORT_AFTER) {
      this.sorted = this.samples.subarray(0, this.count).toSorted();
      this.fresh = 0;
    }
    return this.sorted[Math.min(this.sorted.length - 1, Math.floor(q * this.sorted.length))] ?? assumedMs;
  }
}

/** Enough for a p99 with two samples beyond it; the p99.9 is then the worst one seen. */
const SAMPLES = 256;
const SAMPLES_MIN = 16;
const RESORT_AFTER = 64;

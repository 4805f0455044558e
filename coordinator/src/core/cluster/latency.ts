import { DURATIONS, Histogram } from '@circlet/shared/histogram.ts';

/** The last latencies of one node, and the quantiles by which it is judged slow. Milliseconds throughout. */
export class Latencies {
  /** Of all there ever were, in seconds, for operators. */
  readonly histogram = new Histogram(DURATIONS);
  private readonly samples: number[] = [];
  private next = 0;
  private fresh = 0;
  private sorted = new Float64Array(0);

  add(ms: number): void {
    this.samples[this.next] = ms;
    this.next = (this.next + 1) % SAMPLES;
    this.fresh++;
    this.histogram.add(ms / 1000);
  }

  /** The q-quantile of the last samples, or `unknown` before there are enough to tell. */
  quantile(q: number, unknown: number): number {
    if (this.samples.length < SAMPLES_MIN) return unknown;
    // Sorting for each question would cost more than a request; the answer moves slowly.
    if (this.sorted.length === 0 || this.fresh >= RESORT_AFTER) {
      this.sorted = new Float64Array(this.samples).toSorted();
      this.fresh = 0;
    }
    return this.sorted[Math.min(this.sorted.length - 1, Math.floor(q * this.sorted.length))] ?? unknown;
  }
}

/** Enough for a p99 with two samples beyond it; the p99.9 is then the worst one seen. */
const SAMPLES = 256;
const SAMPLES_MIN = 16;
const RESORT_AFTER = 64;

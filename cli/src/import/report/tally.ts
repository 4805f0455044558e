import { createHistogram } from 'node:perf_hooks';

/** The counters of a running import. */
export class Tally {
  /** Records read from the input, malformed ones included. */
  read = 0;
  /** Records skipped because of `--skip`. */
  skipped = 0;
  /** Records that the cluster acknowledged. A 204 does not distinguish a new write from a repeat. */
  stored = 0;
  /** Stored records that a read found already present, so that nothing was written. */
  unchanged = 0;
  /** Stored records that may have expired since an earlier import, and that the token may not read back. */
  unchecked = 0;
  /** Records that `--if-absent` skipped because their key had a value from another write. */
  present = 0;
  /** Records that were left out because all their values had expired. */
  expired = 0;
  /** Their values, and the expired siblings of other records. */
  expiredValues = 0;
  /** Records that were left out because they are locks. */
  locks = 0;
  failed = 0;
  /** Failed records whose error may pass, so that another run can store them as they are. */
  retryable = 0;
  /** Bytes of the values that were acknowledged. */
  bytes = 0;
  /** Bytes of input consumed, interpolated within a chunk. */
  position = 0;
  retries = 0;
  /** Records whose key came earlier in the input. They become siblings, or with `--replace` the last wins. */
  repeatedKeys = 0;
  /** All errors by code, including those that were retried. */
  readonly errors = new Map<string, number>();
  /** Failed records by the code of their final error. */
  readonly failures = new Map<string, number>();
  /** The code of the last retried error, for the progress line. The next success clears it. */
  trouble: string | undefined;
  /** The latency of acknowledged requests in microseconds, without the waits between attempts. */
  readonly latency = createHistogram({ highest: 10 * 60_000_000, figures: 3 });

  get settled(): number {
    return this.skipped + this.stored + this.present + this.expired + this.locks + this.failed;
  }

  recordSuccess(latencyMs: number): void {
    this.latency.record(Math.max(1, Math.round(latencyMs * 1000)));
    this.trouble = undefined;
  }

  recordError(code: string): void {
    add(this.errors, code);
  }

  recordFailure(code: string): void {
    this.failed++;
    add(this.failures, code);
  }
}

function add(counts: Map<string, number>, code: string): void {
  counts.set(code, (counts.get(code) ?? 0) + 1);
}

import type { Traffic } from '@circlet/shared/api/traffic.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';

const MINUTE_MS = 60_000;
const MINUTES_KEPT = 15;
/** For each code, so that a client that invents bucket names cannot push out other failures. */
const BUCKETS_MAX = 20;
const TRACES_MAX = 3;

/** A failed request, or a failed operation of a batch. */
export interface RecordedFailure {
  readonly code: string;
  readonly status: number;
  readonly bucket: string | undefined;
}

interface Entry extends RecordedFailure {
  /** By minute of the monotonic clock. */
  readonly counts: Map<number, number>;
  lastMs: number;
  traces: readonly { readonly id: string; readonly atMs: number }[];
}

export interface RecentFailuresOptions {
  readonly monotonicMs: () => number;
  readonly wallClockMs: () => number;
  readonly tracer?: Tracer | undefined;
}

/** The failures of the last 15 minutes by code and bucket, with their latest traces. */
export class RecentFailures {
  private readonly options: RecentFailuresOptions;
  private readonly byCode = new Map<string, Map<string | undefined, Entry>>();
  private minute = 0;

  constructor(options: RecentFailuresOptions) {
    this.options = options;
  }

  /** `traceId` is undefined if the request has no trace. */
  record(failure: RecordedFailure, traceId: string | undefined): void {
    const atMs = this.advance();
    const entry = this.entryOf(failure);
    entry.counts.set(this.minute, (entry.counts.get(this.minute) ?? 0) + 1);
    entry.lastMs = atMs;
    if (traceId !== undefined && !entry.traces.some(({ id }) => id === traceId))
      entry.traces = [{ id: traceId, atMs }, ...entry.traces].slice(0, TRACES_MAX);
  }

  list(): NonNullable<Traffic['failures']> {
    const { wallClockMs, tracer } = this.options;
    const originMs = wallClockMs() - this.advance();
    return [...this.byCode.values()]
      .flatMap((entries) => Array.from(entries.values()))
      .toSorted((a, b) => b.lastMs - a.lastMs)
      .map(({ code, status, bucket, counts, lastMs, traces }) => ({
        code,
        status,
        bucket,
        count: [...counts.values()].reduce((sum, count) => sum + count, 0),
        lastAt: new Date(originMs + lastMs).toISOString(),
        traceIds: traces.filter(({ atMs }) => tracer?.mayHaveLost?.(atMs) !== true).map(({ id }) => id),
      }));
  }

  private entryOf({ code, status, bucket: named }: RecordedFailure): Entry {
    const kind = `${code} ${status}`;
    const entries = this.byCode.getOrInsertComputed(kind, () => new Map());
    const bucket = entries.has(named) || entries.size < BUCKETS_MAX ? named : undefined;
    return entries.getOrInsertComputed(bucket, () => ({
      code,
      status,
      bucket,
      counts: new Map(),
      lastMs: 0,
      traces: [],
    }));
  }

  /** Forgets what is too old, and returns the time. */
  private advance(): number {
    const nowMs = this.options.monotonicMs();
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute === this.minute) return nowMs;
    this.minute = minute;
    for (const entries of this.byCode.values())
      for (const { bucket, counts } of entries.values()) {
        for (const old of counts.keys()) if (old < minute - MINUTES_KEPT) counts.delete(old);
        if (counts.size === 0) entries.delete(bucket);
      }
    return nowMs;
  }
}

import { RateLimiter } from '../auth/rate-limit.ts';

const BURST_SECONDS = 50;
/** A larger trace counts as several. */
const SPANS_PER_TRACE = 16;
const RARE_MS = 10_000;
const RARE_BUCKETS_MAX = 20;

interface Allowance {
  readonly limiter: RateLimiter;
  /** The buckets that have had a trace beyond the limit since `sinceMs`. */
  readonly buckets: Set<string | undefined>;
  sinceMs: number;
}

/**
 * Limits the traces of failed and slow requests. Each kind of failure has its own limit, so a flood of one leaves room
 * for the others. Within a flood, each bucket still gets a trace every ten seconds.
 */
export class TraceBudget {
  private readonly perSecond: number;
  private readonly kinds = new Map<string, Allowance>();

  constructor(perSecond: number) {
    this.perSecond = perSecond;
  }

  /** `kind` must come from a fixed set, because kinds are never forgotten. */
  take(kind: string, bucket: string | undefined, spans: number, nowMs: number): boolean {
    let allowance = this.kinds.get(kind);
    if (allowance === undefined) {
      const limiter = new RateLimiter(this.perSecond, nowMs, BURST_SECONDS);
      allowance = { limiter, buckets: new Set(), sinceMs: nowMs };
      this.kinds.set(kind, allowance);
    }
    const { limiter, buckets } = allowance;
    if (limiter.take(nowMs, Math.ceil(spans / SPANS_PER_TRACE)) === 0) return true;
    if (nowMs - allowance.sinceMs >= RARE_MS) {
      allowance.sinceMs = nowMs;
      buckets.clear();
    }
    if (buckets.has(bucket) || buckets.size >= RARE_BUCKETS_MAX) return false;
    buckets.add(bucket);
    return true;
  }
}

import type { Tenant } from './tenant.ts';

/** A tenant is remembered for one to two periods after its last request. */
const PERIOD_MS = 2_500;
/** Bounds the memory. Among more tenants than this, a busy one still shows, because it is among the first of a period. */
const TENANTS_MAX = 1_024;
/** A tenant is quiet beside one that sends this many times as much. */
const QUIET_RATIO = 4;
/** A load that is spread more thinly than this has no tenant to hold back. */
const BUSY_SHARE = 1 / 16;

interface Period {
  readonly beganMs: number;
  /** By caller, and then by bucket. */
  readonly weights: Map<string, Map<string, number>>;
  tenants: number;
  total: number;
}

/**
 * Tells whether the nodes are shared, so that short queues would help a quiet tenant (rule 58). That costs throughput,
 * because commits get smaller. So it is not done for an application that is alone, even if that floods several buckets.
 */
export class Activity {
  /** The weight of the quietest tenant's recent requests. Undefined if there were none. */
  quietest: number | undefined;
  private busiest = 0;
  private hasSeveralCallers = false;
  private current = newPeriod(0);
  private previous = newPeriod(0);

  record({ caller, bucket }: Tenant, weight: number): void {
    const { current } = this;
    current.total += weight;
    const buckets = current.weights.get(caller);
    const before = buckets?.get(bucket);
    if (before === undefined && current.tenants >= (buckets === undefined ? 2 : 1) * TENANTS_MAX) return;
    if (before === undefined) current.tenants++;
    if (buckets === undefined) current.weights.set(caller, new Map([[bucket, weight]]));
    else buckets.set(bucket, (before ?? 0) + weight);
  }

  /** `elsewhere` is the `quietest` of the other coordinators. */
  isShared(elsewhere: number | undefined): boolean {
    const quietest = Math.min(this.quietest ?? Infinity, elsewhere ?? Infinity);
    return this.hasSeveralCallers || QUIET_RATIO * quietest < this.busiest;
  }

  update(nowMs: number): void {
    if (nowMs - this.current.beganMs >= PERIOD_MS)
      [this.previous, this.current] = [this.current, newPeriod(nowMs)];
    const { current, previous } = this;
    const callers = new Set([...current.weights.keys(), ...previous.weights.keys()]);
    const weights = [...callers].flatMap((caller) => {
      const sums = new Map(previous.weights.get(caller));
      for (const [bucket, weight] of current.weights.get(caller) ?? [])
        sums.set(bucket, weight + (sums.get(bucket) ?? 0));
      return [...sums.values()];
    });
    const busiest = Math.max(0, ...weights);
    this.hasSeveralCallers = callers.size > 1;
    this.quietest = weights.length === 0 ? undefined : Math.min(...weights);
    this.busiest = busiest >= BUSY_SHARE * (current.total + previous.total) ? busiest : 0;
  }
}

function newPeriod(beganMs: number): Period {
  return { beganMs, weights: new Map(), tenants: 0, total: 0 };
}

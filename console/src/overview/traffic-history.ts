import type { Traffic } from '@circlet/api/traffic.ts';

const KINDS = ['reads', 'writes', 'bulk', 'failed'] as const;
export type Kind = (typeof KINDS)[number];

/** `other`, which includes the console's own polling, is left out. */
const KIND_OF: Readonly<Record<string, Kind>> = {
  get: 'reads',
  atomic_get: 'reads',
  put: 'writes',
  delete: 'writes',
  atomic_put: 'writes',
  atomic_patch: 'writes',
  atomic_delete: 'writes',
  batch: 'bulk',
  list: 'bulk',
  atomic_list: 'bulk',
};

/** The rate and latency of one kind of request. Without requests, there is no latency. */
export interface Measure {
  readonly perSecond: number;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
}

export interface Point {
  readonly atMs: number;
  /** Undefined marks a time in which nothing was measured. */
  readonly measures: Readonly<Record<Kind, Measure>> | undefined;
}

interface Coordinator {
  readonly seenAtMs: number;
  readonly last: Traffic;
  /** Requests per second in each latency bucket, between its last two responses. */
  readonly rates: ReadonlyMap<Kind, readonly number[]> | undefined;
}

const KEEP_MS = 5 * 60_000;
/** A coordinator that has not answered for this long no longer counts. */
const FORGET_MS = 15_000;

/**
 * Turns the counters of `/v1/cluster/traffic` into rates and percentiles. Behind a load balancer the responses
 * come from several coordinators, so each is compared only with its own last one, and their rates are added.
 */
export class TrafficHistory {
  points: readonly Point[] = [];
  private readonly coordinators = new Map<string, Coordinator>();

  get coordinatorCount(): number {
    return this.coordinators.size;
  }

  add(traffic: Traffic, atMs: number): void {
    for (const [instance, { seenAtMs }] of this.coordinators)
      if (atMs - seenAtMs > FORGET_MS) this.coordinators.delete(instance);
    const before = this.coordinators.get(traffic.instance)?.last;
    if (before !== undefined && traffic.clockMs <= before.clockMs) return;
    const rates = before && ratesBetween(before, traffic);
    this.coordinators.set(traffic.instance, { seenAtMs: atMs, last: traffic, rates });
    const known = [...this.coordinators.values()].flatMap((each) => each.rates ?? []);
    const measureOf = (kind: Kind): Measure => {
      const buckets = total(known.map((each) => each.get(kind) ?? []));
      const [p50Ms, p99Ms] = [
        quantile(buckets, traffic.boundsMs, 0.5),
        quantile(buckets, traffic.boundsMs, 0.99),
      ];
      return { perSecond: sum(buckets), p50Ms, p99Ms };
    };
    const measures = Object.fromEntries(KINDS.map((kind) => [kind, measureOf(kind)])) as Point['measures'];
    const kept = this.points.filter((point) => atMs - point.atMs <= KEEP_MS && point.atMs < atMs);
    this.points = [...kept, { atMs, measures: known.length > 0 ? measures : undefined }];
  }
}

function ratesBetween(before: Traffic, after: Traffic): ReadonlyMap<Kind, readonly number[]> {
  const seconds = (after.clockMs - before.clockMs) / 1000;
  return new Map(
    KINDS.map((kind) => {
      const earlier = countsOf(before, kind);
      return [kind, countsOf(after, kind).map((count, i) => (count - (earlier[i] ?? 0)) / seconds)];
    }),
  );
}

function countsOf({ requests }: Traffic, kind: Kind): readonly number[] {
  const matching = requests.filter(({ operation, outcome }) =>
    kind === 'failed' ? outcome === 'failed' && operation in KIND_OF : KIND_OF[operation] === kind,
  );
  return total(matching.map(({ counts }) => counts));
}

/** Interpolates within a bucket, as Prometheus does. The bucket above the last bound yields that bound. */
function quantile(buckets: readonly number[], bounds: readonly number[], share: number): number | null {
  let rank = sum(buckets) * share;
  for (const [i, count] of buckets.entries()) {
    const lower = bounds[i - 1] ?? 0;
    if (count > 0 && rank <= count) return lower + ((bounds[i] ?? lower) - lower) * (rank / count);
    rank -= count;
  }
  return null;
}

function total(lists: readonly (readonly number[])[]): number[] {
  const length = Math.max(0, ...lists.map((list) => list.length));
  return Array.from({ length }, (_, i) => sum(lists.map((list) => list[i] ?? 0)));
}

const sum = (numbers: readonly number[]): number => numbers.reduce((all, each) => all + each, 0);

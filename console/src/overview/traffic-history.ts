import { combined, type CombinedLoad } from '@circlet/shared/api/busiest.ts';
import type { ConsoleSettings } from '@circlet/shared/api/console.ts';
import type { Traffic } from '@circlet/shared/api/traffic.ts';

const KINDS = ['reads', 'writes', 'bulk', 'failed'] as const;
export type Kind = (typeof KINDS)[number];

const KIND_OF: Readonly<Record<string, Kind>> = {
  get: 'reads',
  atomic_get: 'reads',
  put: 'writes',
  delete: 'writes',
  atomic_put: 'writes',
  atomic_patch: 'writes',
  atomic_delete: 'writes',
  touch: 'writes',
  atomic_touch: 'writes',
  lock: 'writes',
  transaction: 'writes',
  snapshot: 'reads',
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
  /** Undefined in an outage, which no coordinator has measured. */
  readonly measures: Readonly<Record<Kind, Measure>> | undefined;
}

type Failure = NonNullable<Traffic['failures']>[number];

/** The traffic of the last 15 minutes. */
export interface Recent {
  readonly points: readonly Point[];
  /** Those that have answered since the last outage. */
  readonly coordinators: number;
  readonly requests: number;
  readonly failed: number;
  /** Of all coordinators, the latest first. */
  readonly failures: readonly Failure[];
  /** The end of the last interval in which a request failed. */
  readonly lastFailedMs: number | undefined;
  /** Of the last minute, and of the coordinators that have answered lately. */
  readonly load: CombinedLoad;
}

const KEEP_MS = 15 * 60_000;
/** An older response would blame a caller for a load that may be over. */
const LOAD_KEEP_MS = 30_000;
/** An interval that has only just begun would turn one request into a spike. */
const MEASURED_MS_MIN = 2_000;

/**
 * Turns the histories of `/v1/cluster/traffic` into rates and percentiles. Behind a load balancer the responses
 * come from several coordinators, so it keeps the last response of each and adds their rates.
 */
export class TrafficHistory {
  private readonly responses = new Map<string, Traffic>();
  /** A coordinator that keeps its own traces loses them in a restart. */
  private readonly hasLocalTraces: boolean;

  constructor({ localTraces }: Pick<ConsoleSettings, 'localTraces'>) {
    this.hasLocalTraces = localTraces;
  }

  add(traffic: Traffic): void {
    this.responses.set(traffic.instance, traffic);
    const oldestMs = this.untilMs - KEEP_MS;
    for (const [instance, { history }] of this.responses)
      if (Date.parse(history.until) < oldestMs) this.responses.delete(instance);
  }

  get recent(): Recent {
    const responses = [...this.responses.values()];
    const oldestMs = this.untilMs - KEEP_MS;
    const recentIntervalsOf = (some: readonly Traffic[]): Interval[] =>
      some.flatMap(intervalsOf).filter(({ startMs }) => startMs >= oldestMs);
    const intervals = recentIntervalsOf(responses);
    const stretches = stretchesOf(responses);
    const current = stretches.at(-1)?.responses ?? [];
    const points = stretches.flatMap((stretch) => [
      ...pointsOf(recentIntervalsOf(stretch.responses), responses[0]?.boundsMs ?? []),
      ...(stretch.responses === current ? [] : [{ atMs: stretch.untilMs + 1, measures: undefined }]),
    ]);
    const count = (kind: Kind): number => sum(intervals.map((each) => sum(countsOf(each, kind))));
    const failures = intervals.filter((each) => sum(countsOf(each, 'failed')) > 0);
    const fresh = current.filter(({ history }) => Date.parse(history.until) >= this.untilMs - LOAD_KEEP_MS);
    return {
      points,
      coordinators: current.length,
      requests: count('reads') + count('writes') + count('bulk'),
      failed: count('failed'),
      failures: failuresOf(responses, this.hasLocalTraces ? current : responses),
      lastFailedMs: failures.length === 0 ? undefined : Math.max(...failures.map(({ endMs }) => endMs)),
      load: combined(fresh.flatMap(({ load }) => load ?? [])),
    };
  }

  private get untilMs(): number {
    return Math.max(...Array.from(this.responses.values(), ({ history }) => Date.parse(history.until)));
  }
}

/** A time in which some coordinator was always running. */
interface Stretch {
  readonly responses: Traffic[];
  untilMs: number;
}

/** A coordinator that has started after the last answer of all the others begins a new stretch, as after a restart. */
function stretchesOf(responses: readonly Traffic[]): Stretch[] {
  const stretches: Stretch[] = [];
  for (const each of responses.toSorted((a, b) => a.history.from.localeCompare(b.history.from))) {
    const [last, untilMs] = [stretches.at(-1), Date.parse(each.history.until)];
    if (last === undefined || Date.parse(each.history.from) > last.untilMs) {
      stretches.push({ responses: [each], untilMs });
    } else {
      last.responses.push(each);
      last.untilMs = Math.max(last.untilMs, untilMs);
    }
  }
  return stretches;
}

function failuresOf(responses: readonly Traffic[], withTraces: readonly Traffic[]): Failure[] {
  const merged = new Map<string, Failure>();
  const all = responses.flatMap((response) =>
    (response.failures ?? []).map((each) =>
      withTraces.includes(response) ? each : { ...each, traceIds: [] },
    ),
  );
  for (const each of all.toSorted((a, b) => b.lastAt.localeCompare(a.lastAt))) {
    const id = JSON.stringify([each.code, each.bucket]);
    const later = merged.get(id);
    merged.set(
      id,
      later
        ? { ...later, count: later.count + each.count, traceIds: [...later.traceIds, ...each.traceIds] }
        : each,
    );
  }
  return [...merged.values()];
}

/** One coordinator's requests in one interval, of which it has measured `ms`. */
interface Interval extends Pick<Traffic, 'requests'> {
  readonly startMs: number;
  readonly endMs: number;
  readonly ms: number;
}

/** Returns all intervals of a history, also those without requests. */
function intervalsOf({ history: { from, until, intervalMs, intervals } }: Traffic): Interval[] {
  const [fromMs, untilMs] = [Date.parse(from), Date.parse(until)];
  const byStart = new Map(intervals.map(({ start, requests }) => [Date.parse(start), requests]));
  const all: Interval[] = [];
  for (let startMs = fromMs - (fromMs % intervalMs); startMs <= untilMs; startMs += intervalMs) {
    const endMs = Math.min(untilMs, startMs + intervalMs);
    all.push({ startMs, endMs, ms: endMs - Math.max(fromMs, startMs), requests: byStart.get(startMs) ?? [] });
  }
  return all;
}

function pointsOf(intervals: readonly Interval[], boundsMs: readonly number[]): Point[] {
  const measured = intervals.filter(({ ms }) => ms >= MEASURED_MS_MIN);
  const byStart = Map.groupBy(measured, ({ startMs }) => startMs);
  return Array.from(byStart.values(), (same) => pointOf(same, boundsMs)).toSorted((a, b) => a.atMs - b.atMs);
}

function pointOf(intervals: readonly Interval[], boundsMs: readonly number[]): Point {
  const measureOf = (kind: Kind): Measure => {
    const rates = total(intervals.map((each) => countsOf(each, kind).map((n) => (n * 1000) / each.ms)));
    return {
      perSecond: sum(rates),
      p50Ms: quantile(rates, boundsMs, 0.5),
      p99Ms: quantile(rates, boundsMs, 0.99),
    };
  };
  return {
    atMs: Math.max(...intervals.map(({ endMs }) => endMs)),
    measures: Object.fromEntries(KINDS.map((kind) => [kind, measureOf(kind)])) as Point['measures'],
  };
}

function countsOf({ requests }: Interval, kind: Kind): readonly number[] {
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
